package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"

	"github.com/jackc/pgx/v5"

	phantomdb "phantomdb/sdk/go"
)

type document = map[string]any

type collectionArgs struct {
	ID                 string
	Document           document
	Documents          []document
	Filter, Schema     json.RawMessage
	Update, Keys, Sort []json.RawMessage
	Include, Exclude   []phantomdb.Field
	Limit              int
	After              *string
	Version            *int64
	Unique             bool
	IfNotExists        bool `json:"if_not_exists"`
}

func decode[T any](text []byte) (value T) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		panic(err)
	}
	return value
}

// callField calls the method of a Field that a spec names.
func callField[R any](spec json.RawMessage) R {
	parts := decode[[]json.RawMessage](spec)
	field, name := reflect.ValueOf(decode[phantomdb.Field](parts[1])), strings.ReplaceAll(decode[string](parts[0]), "_", "")
	var method reflect.Value
	for i := range field.NumMethod() {
		if strings.EqualFold(field.Type().Method(i).Name, name) {
			method = field.Method(i)
		}
	}
	var args []reflect.Value
	for i, text := range parts[2:] {
		arg := reflect.New(method.Type().In(i))
		switch target := arg.Interface().(type) {
		case *phantomdb.Filter:
			*target = buildFilter(text)
		case *any:
			*target = decode[any](text)
		case *[]any:
			*target = decode[[]any](text)
		default:
			if err := json.Unmarshal(text, target); err != nil {
				panic(err)
			}
		}
		args = append(args, arg.Elem())
	}
	if method.Type().IsVariadic() {
		return method.CallSlice(args)[0].Interface().(R)
	}
	return method.Call(args)[0].Interface().(R)
}

func buildFilter(spec json.RawMessage) phantomdb.Filter {
	if spec == nil {
		return phantomdb.Filter{}
	}
	if spec[0] == '{' {
		var filters []phantomdb.Filter
		for path, value := range decode[map[phantomdb.Field]any](spec) {
			filters = append(filters, path.Eq(value))
		}
		return phantomdb.And(filters...)
	}
	parts := decode[[]json.RawMessage](spec)
	switch decode[string](parts[0]) {
	case "trusted":
		return phantomdb.TrustedFilter(string(parts[1]))
	case "and":
		return phantomdb.And(each(parts[1:], buildFilter)...)
	case "or":
		return phantomdb.Or(each(parts[1:], buildFilter)...)
	case "not":
		return phantomdb.Not(buildFilter(parts[1]))
	}
	return callField[phantomdb.Filter](spec)
}

func buildUpdate(specs []json.RawMessage) (update phantomdb.Update) {
	for _, spec := range specs {
		if parts := decode[[]json.RawMessage](spec); decode[string](parts[0]) == "trusted" {
			update = update.And(phantomdb.TrustedUpdate(string(parts[1])))
		} else {
			update = update.And(callField[phantomdb.Update](spec))
		}
	}
	return update
}

func each[R any](specs []json.RawMessage, build func(json.RawMessage) R) (results []R) {
	for _, spec := range specs {
		results = append(results, build(spec))
	}
	return results
}

func orNil(result any, err error) (any, error) {
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return result, err
}

func callCollection(ctx context.Context, s step) (any, error) {
	c, args := phantomdb.NewCollection[document](client, s.Collection), decode[collectionArgs](s.Args)
	filter, update, sort := buildFilter(args.Filter), buildUpdate(args.Update), each(args.Sort, callField[phantomdb.Key])
	options := phantomdb.FindOptions{Sort: sort, Limit: args.Limit, Include: args.Include, Exclude: args.Exclude}
	switch s.Call {
	case "create":
		if string(args.Schema) == "null" {
			args.Schema = nil
		}
		return nil, c.Create(ctx, phantomdb.CreateOptions{Schema: args.Schema, IfNotExists: args.IfNotExists})
	case "create_index":
		return nil, c.CreateIndex(ctx, phantomdb.IndexOptions{Unique: args.Unique}, each(args.Keys, callField[phantomdb.Key])...)
	case "drop":
		return nil, c.Drop(ctx)
	case "insert_one":
		return c.InsertOne(ctx, args.Document)
	case "insert_many":
		return c.InsertMany(ctx, args.Documents)
	case "get":
		return orNil(c.Get(ctx, args.ID))
	case "find":
		return c.Find(ctx, filter, options)
	case "find_one":
		return orNil(c.FindOne(ctx, filter, options))
	case "find_page":
		return c.FindPage(ctx, filter, options, args.After)
	case "count":
		return c.Count(ctx, filter)
	case "update_one":
		return c.UpdateOne(ctx, filter, update)
	case "update_many":
		return c.UpdateMany(ctx, filter, update)
	case "replace":
		if args.Version != nil {
			return c.ReplaceVersion(ctx, args.ID, args.Document, *args.Version)
		}
		return orNil(c.Replace(ctx, args.ID, args.Document))
	case "upsert":
		return c.Upsert(ctx, filter, update)
	case "find_and_modify":
		return orNil(c.FindAndModify(ctx, filter, update, phantomdb.ModifyOptions{Sort: sort}))
	case "delete_one":
		return c.DeleteOne(ctx, filter)
	case "delete_many":
		return c.DeleteMany(ctx, filter)
	}
	panic(s.Call)
}
