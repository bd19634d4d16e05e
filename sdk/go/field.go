package phantomdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Field is a path, such as "customer.id". Its methods make filters, updates and keys, with the meaning of MongoDB's operators.
// An invalid field or value fails the call that uses the result.
type Field string

// Eq matches the value, or an array with it. A nil also matches a missing field.
func (f Field) Eq(value any) Filter { return f.filter("$eq", value) }

// Ne is the opposite of Eq.
func (f Field) Ne(value any) Filter { return f.filter("$ne", value) }

// Gt matches greater values of the same type.
func (f Field) Gt(value any) Filter { return f.filter("$gt", value) }

// Gte matches greater or equal values of the same type.
func (f Field) Gte(value any) Filter { return f.filter("$gte", value) }

// Lt matches smaller values of the same type.
func (f Field) Lt(value any) Filter { return f.filter("$lt", value) }

// Lte matches smaller or equal values of the same type.
func (f Field) Lte(value any) Filter { return f.filter("$lte", value) }

// In matches one of the values.
func (f Field) In(values ...any) Filter { return f.filter("$in", list(values)) }

// Nin matches none of the values.
func (f Field) Nin(values ...any) Filter { return f.filter("$nin", list(values)) }

// All matches an array with all of the values.
func (f Field) All(values ...any) Filter {
	if len(values) == 0 {
		return f.In()
	}
	// $all would take an element with $elemMatch as an operator.
	each := make([]Filter, len(values))
	for i, value := range values {
		each[i] = f.Eq(value)
	}
	return And(each...)
}

// Exists tests whether the field is present.
func (f Field) Exists(exists bool) Filter { return f.filter("$exists", exists) }

// Type matches values of a type, such as "string".
func (f Field) Type(name string) Filter { return f.filter("$type", name) }

// Regex matches strings. The options are letters, such as "i".
func (f Field) Regex(pattern, options string) Filter {
	return newFilter(object{string(f): object{"$regex": pattern, "$options": options}}, f.check())
}

// Size matches an array of that length.
func (f Field) Size(length int) Filter { return f.filter("$size", length) }

// Mod matches numbers with that remainder.
func (f Field) Mod(divisor, remainder int64) Filter {
	return f.filter("$mod", []int64{divisor, remainder})
}

// ElemMatch matches an array with an object that matches.
func (f Field) ElemMatch(filter Filter) Filter { return f.filter("$elemMatch", syntaxOf(filter)) }

// Set sets the field.
func (f Field) Set(value any) Update { return f.update("$set", value) }

// SetOnInsert sets the field if an upsert inserts.
func (f Field) SetOnInsert(value any) Update { return f.update("$setOnInsert", value) }

// Unset removes the field.
func (f Field) Unset() Update { return f.update("$unset", true) }

// Inc adds a number.
func (f Field) Inc(amount any) Update { return f.update("$inc", amount) }

// Mul multiplies by a number.
func (f Field) Mul(factor any) Update { return f.update("$mul", factor) }

// Min sets the field if the value is smaller.
func (f Field) Min(value any) Update { return f.update("$min", value) }

// Max sets the field if the value is greater.
func (f Field) Max(value any) Update { return f.update("$max", value) }

// Push appends to an array.
func (f Field) Push(values ...any) Update { return f.update("$push", object{"$each": list(values)}) }

// AddToSet appends the values that an array lacks.
func (f Field) AddToSet(values ...any) Update {
	return f.update("$addToSet", object{"$each": list(values)})
}

// Pull removes an array's elements that equal the value.
func (f Field) Pull(value any) Update { return f.update("$pull", object{"$eq": value}) }

// PullWhere removes an array's objects that match.
func (f Field) PullWhere(filter Filter) Update { return f.update("$pull", syntaxOf(filter)) }

// PopFirst removes an array's first element.
func (f Field) PopFirst() Update { return f.update("$pop", -1) }

// PopLast removes an array's last element.
func (f Field) PopLast() Update { return f.update("$pop", 1) }

// Rename moves the field.
func (f Field) Rename(to Field) Update {
	update := f.update("$rename", to)
	update.err = errors.Join(update.err, to.check())
	return update
}

// CurrentDate sets the field to the server's time, as a [Date].
func (f Field) CurrentDate() Update { return f.update("$currentDate", true) }

// UpdateMatched updates the element that the filter has matched ($). Paths start at the element, which itself is Field("").
func (f Field) UpdateMatched(update Update) Update { return f.within("$", update) }

// UpdateEach is UpdateMatched for all elements ($[]).
func (f Field) UpdateEach(update Update) Update { return f.within("$[]", update) }

// UpdateWhere is UpdateMatched for the elements that match ($[name]). In the filter, the element is the field name.
func (f Field) UpdateWhere(name string, filter Filter, update Update) Update {
	return f.within("$["+name+"]", update).And(Field(name).update("$arrayFilters", syntaxOf(filter)))
}

// Asc is an ascending key.
func (f Field) Asc() Key { return Key{f, 1} }

// Desc is a descending key.
func (f Field) Desc() Key { return Key{f, -1} }

func (f Field) filter(operator string, operand any) Filter {
	return newFilter(object{string(f): object{operator: operand}}, f.check())
}

func (f Field) update(operator string, operand any) Update {
	text, err := json.Marshal(operand)
	return Update{[]operation{{operator, string(f), text}}, errors.Join(f.check(), err)}
}

func (f Field) within(step string, update Update) Update {
	moved := Update{err: errors.Join(f.check(), update.err)}
	for _, o := range update.operations {
		if o.operator != "$arrayFilters" {
			o.path = strings.TrimSuffix(string(f)+"."+step+"."+o.path, ".")
		}
		moved.operations = append(moved.operations, o)
	}
	return moved
}

func (f Field) check() error {
	if strings.HasPrefix(string(f), "$") || strings.Contains(string(f), ".$") {
		return fmt.Errorf("%w: a field name must not begin with $: %q", ErrInvalid, f)
	}
	return nil
}

// list keeps a nil slice from being written as null.
func list[T any](values []T) []T {
	if values == nil {
		return []T{}
	}
	return values
}
