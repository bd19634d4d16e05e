package phantomdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

type object = map[string]any

// Filter selects documents. Operators come only from [Field] and the functions here, so a user's value never becomes one. The
// zero value matches all documents.
type Filter struct {
	text json.RawMessage
	err  error
}

// TrustedFilter takes JSON in MongoDB's syntax unchecked. No part of it may come from a user.
func TrustedFilter(syntax string) Filter {
	return newFilter(json.RawMessage(syntax), nil)
}

// And matches if all of the filters do.
func And(filters ...Filter) Filter {
	return combine("$and", filters, Filter{})
}

// Or matches if one of the filters does.
func Or(filters ...Filter) Filter {
	return combine("$or", filters, Field("_id").In())
}

// Not matches if the filter does not.
func Not(filter Filter) Filter {
	return combine("$nor", []Filter{filter}, Filter{})
}

func combine(operator string, filters []Filter, ifEmpty Filter) Filter {
	if len(filters) == 0 {
		return ifEmpty
	}
	operands := make([]syntaxOf, len(filters))
	for i, filter := range filters {
		operands[i] = syntaxOf(filter)
	}
	return newFilter(object{operator: operands}, nil)
}

func newFilter(syntax any, invalid error) Filter {
	text, err := json.Marshal(syntax)
	return Filter{text, errors.Join(invalid, err)}
}

// MarshalJSON fails, because a filter is not a value.
func (Filter) MarshalJSON() ([]byte, error) {
	return nil, fmt.Errorf("%w: a filter is not a value", ErrInvalid)
}

// syntaxOf writes a filter as JSON.
type syntaxOf Filter

func (f syntaxOf) MarshalJSON() ([]byte, error) {
	if f.text == nil {
		return []byte("{}"), f.err
	}
	return f.text, f.err
}

// Update changes a document. [Field] makes one.
type Update struct {
	operations []operation
	err        error
}

type operation struct {
	operator, path string
	operand        json.RawMessage
}

// TrustedUpdate takes JSON in MongoDB's syntax unchecked. No part of it may come from a user.
func TrustedUpdate(syntax string) Update {
	var operators map[string]map[string]json.RawMessage
	update := Update{err: json.Unmarshal([]byte(syntax), &operators)}
	for operator, operands := range operators {
		for path, operand := range operands {
			update.operations = append(update.operations, operation{operator, path, operand})
		}
	}
	return update
}

// And makes both changes.
func (u Update) And(other Update) Update {
	return Update{slices.Concat(u.operations, other.operations), errors.Join(u.err, other.err)}
}

// needsContext reports whether the server needs the filter or the time for it.
func (u Update) needsContext() bool {
	return slices.ContainsFunc(u.operations, func(o operation) bool {
		return o.operator == "$currentDate" || strings.Contains(o.path, ".$")
	})
}

func (u Update) syntax() ([]byte, error) {
	if u.err != nil {
		return nil, u.err
	}
	operators := map[string]object{}
	for _, o := range u.operations {
		if operators[o.operator] == nil {
			operators[o.operator] = object{}
		}
		if operators[o.operator][o.path] != nil {
			return nil, fmt.Errorf("%w: the update has %s twice for the field %q", ErrInvalid, o.operator, o.path)
		}
		operators[o.operator][o.path] = o.operand
	}
	return json.Marshal(operators)
}

// Key is a key of a sort or an index. [Field.Asc] and [Field.Desc] make one.
type Key struct {
	field Field
	value int
}

// keysSyntax keeps the order of the keys, which a map would not.
func keysSyntax(keys []Key) ([]byte, error) {
	members := make([]string, len(keys))
	for i, key := range keys {
		name, err := json.Marshal(key.field)
		if err := errors.Join(err, key.field.check()); err != nil {
			return nil, err
		}
		members[i] = fmt.Sprintf("%s:%d", name, key.value)
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
}

func projectionSyntax(include, exclude []Field) ([]byte, error) {
	var flags []Key
	for flag, fields := range [][]Field{exclude, include} {
		for _, field := range fields {
			flags = append(flags, Key{field, flag})
		}
	}
	return keysSyntax(flags)
}
