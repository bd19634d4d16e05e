package phantomdb

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Date is stored as a date, in microseconds. A bare [time.Time] is stored as a string.
type Date struct{ time.Time }

// Bytes is stored as bytes. A bare []byte is stored as a string.
type Bytes []byte

// UUID is stored as a UUID. The types of the common UUID packages convert to it.
type UUID [16]byte

// MarshalJSON writes the server's spelling.
func (d Date) MarshalJSON() ([]byte, error) {
	if year := d.UTC().Year(); year < 1 || year > 9999 {
		return nil, fmt.Errorf("%w: a date must lie in the years 1 to 9999", ErrInvalid)
	}
	return json.Marshal(object{"$date": d.UTC().Format("2006-01-02T15:04:05.000000Z")})
}

// UnmarshalJSON reads the server's spelling.
func (d *Date) UnmarshalJSON(data []byte) error {
	return unwrap(data, "$date", func(text string) error { return d.UnmarshalText([]byte(text)) })
}

// MarshalJSON writes the server's spelling, or null for nil.
func (b Bytes) MarshalJSON() ([]byte, error) {
	if b == nil {
		return []byte("null"), nil
	}
	return json.Marshal(object{"$bytes": hex.EncodeToString(b)})
}

// UnmarshalJSON reads the server's spelling.
func (b *Bytes) UnmarshalJSON(data []byte) error {
	return unwrap(data, "$bytes", func(text string) (err error) {
		*b, err = hex.DecodeString(text)
		return err
	})
}

func (u UUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

// MarshalJSON writes the server's spelling.
func (u UUID) MarshalJSON() ([]byte, error) {
	return json.Marshal(object{"$uuid": u.String()})
}

// UnmarshalJSON reads the server's spelling.
func (u *UUID) UnmarshalJSON(data []byte) error {
	return unwrap(data, "$uuid", func(text string) error {
		decoded, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil || len(decoded) != len(u) {
			return fmt.Errorf("phantomdb: %q is not a UUID", text)
		}
		*u = UUID(decoded)
		return nil
	})
}

// unwrap passes on the text of an object's only member. As in encoding/json, null changes nothing.
func unwrap(data []byte, key string, read func(string) error) error {
	var members map[string]string
	err := json.Unmarshal(data, &members)
	if err == nil && members == nil {
		return nil
	}
	text, found := members[key]
	if err != nil || !found || len(members) > 1 {
		return fmt.Errorf("phantomdb: expected an object with only %s", key)
	}
	return read(text)
}

// ID is the [Document.ID] of the document that has this UUID as its _id.
func (u UUID) ID() string { return "\U0010ffff" + u.String() }

// IntID is the [Document.ID] of the document that has this integer as its _id.
func IntID(id int64) string {
	// The text has the 20 digits of id + 10^19, which can exceed 64 bits.
	if id < 0 {
		return fmt.Sprintf("\x010%019d", uint64(id)+1e19)
	}
	return fmt.Sprintf("\x011%019d", id)
}

// documentID reads an _id of any type as a [Document.ID].
type documentID string

func (id *documentID) UnmarshalJSON(data []byte) error {
	switch data[0] {
	case '"':
		return json.Unmarshal(data, (*string)(id))
	case '{':
		var uuid UUID
		err := uuid.UnmarshalJSON(data)
		*id = documentID(uuid.ID())
		return err
	}
	whole, _, _ := strings.Cut(string(data), ".")
	number, err := strconv.ParseInt(whole, 10, 64)
	*id = documentID(IntID(number))
	return err
}
