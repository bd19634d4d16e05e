package phantomdb

import (
	"bytes"
	"encoding/json"
	"sync"
)

type decoder struct {
	input bytes.Reader
	*json.Decoder
}

// decoders are reused, because a new one with its buffer is a measurable part of a point query.
var decoders = sync.Pool{New: func() any {
	d := new(decoder)
	d.Decoder = json.NewDecoder(&d.input)
	d.UseNumber()
	return d
}}

// exact scans a jsonb object without rounding its numbers to float64, as pgx would. NULL leaves the target as it is.
type exact struct{ target any }

func (e exact) ScanBytes(text []byte) error {
	if text == nil {
		return nil
	}
	d := decoders.Get().(*decoder)
	d.input.Reset(text)
	err := d.Decode(e.target)
	// A decoder keeps an error, and the EOF that ends a value other than an object.
	if err == nil && text[0] == '{' {
		decoders.Put(d)
	}
	return err
}
