package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strings"
	"time"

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
	Limit, Skip        int
	Path               phantomdb.Field
	Pipeline           []json.RawMessage
	Writes             []collectionArgs
	Call               string
	Upsert             bool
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
		case *phantomdb.Update:
			*target = buildUpdate(decode[[]json.RawMessage](text))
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

func buildStage(spec json.RawMessage) phantomdb.Stage {
	switch stage := decode[map[string]json.RawMessage](spec); {
	case stage["$match"] != nil:
		return phantomdb.Match(buildFilter(stage["$match"]))
	case stage["$sort"] != nil:
		return phantomdb.Sort(each(decode[[]json.RawMessage](stage["$sort"]), callField[phantomdb.Key])...)
	case stage["$skip"] != nil:
		return phantomdb.Skip(decode[int](stage["$skip"]))
	case stage["$limit"] != nil:
		return phantomdb.Limit(decode[int](stage["$limit"]))
	}
	return phantomdb.TrustedStage(string(spec))
}

func buildBulk(writes []collectionArgs) (bulk phantomdb.Bulk[document]) {
	for _, w := range writes {
		filter, update, options := buildFilter(w.Filter), buildUpdate(w.Update), phantomdb.WriteOptions{Upsert: w.Upsert}
		switch w.Call {
		case "insert_one":
			bulk.InsertOne(w.Document)
		case "replace_one":
			bulk.ReplaceOne(filter, w.Document, options)
		case "update_one":
			bulk.UpdateOne(filter, update, options)
		case "update_many":
			bulk.UpdateMany(filter, update, options)
		case "delete_one":
			bulk.DeleteOne(filter)
		case "delete_many":
			bulk.DeleteMany(filter)
		}
	}
	return bulk
}

type event[I any] struct {
	ID   I               `json:"_id"`
	At   phantomdb.Date  `json:"at"`
	Data phantomdb.Bytes `json:"data"`
}

// roundTrip returns a boolean, or the text of an error.
func roundTrip[I comparable](ctx context.Context, name string, id I, key string) any {
	const at phantomdb.Field = "at"
	date := phantomdb.Date{Time: time.UnixMilli(1_709_208_000_123).In(time.FixedZone("", 3600))}
	events, sent := phantomdb.NewCollection[event[I]](client, name), event[I]{id, date, phantomdb.Bytes{0, 255}}
	inserted, insertErr := events.InsertOne(ctx, sent)
	changed, upsertErr := events.Upsert(ctx, phantomdb.And(phantomdb.Field("_id").Eq(id), at.Gte(date)), at.Max(date))
	found, getErr := events.Get(ctx, key)
	if err := errors.Join(insertErr, upsertErr, getErr); err != nil {
		return err.Error()
	}
	sent.At.Time = date.UTC()
	return inserted == key && changed.ID == key && reflect.DeepEqual(found.Value, sent)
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
	options := phantomdb.FindOptions{Sort: sort, Limit: args.Limit, Skip: args.Skip, Include: args.Include, Exclude: args.Exclude}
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
	case "find_and_delete":
		return orNil(c.FindAndDelete(ctx, filter, sort...))
	case "distinct":
		return phantomdb.Distinct[any](ctx, c, args.Path, filter)
	case "aggregate":
		return phantomdb.Aggregate[document](ctx, c, each(args.Pipeline, buildStage)...)
	case "bulk_write":
		return c.BulkWrite(ctx, buildBulk(args.Writes))
	case "changes":
		return readChanges(ctx, c, decode[changeArgs](s.Args))
	case "round_trip":
		uuid := phantomdb.UUID(bytes.Repeat([]byte{0xab}, 16))
		return []any{
			roundTrip(ctx, s.Collection, -7, phantomdb.IntID(-7)),
			roundTrip(ctx, s.Collection, int64(math.MaxInt64), phantomdb.IntID(math.MaxInt64)),
			roundTrip(ctx, s.Collection, uuid, uuid.ID()),
		}, nil
	}
	panic(s.Call)
}
