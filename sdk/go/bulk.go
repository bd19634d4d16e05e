package phantomdb

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Bulk collects the operations of [Collection.BulkWrite]. The zero value has none.
type Bulk[T any] struct {
	operations []json.RawMessage
	err        error
}

// WriteOptions configure an operation of a [Bulk].
type WriteOptions struct {
	// Upsert inserts a document if none matches.
	Upsert bool
}

// BulkResult counts documents. Matched are those that were updated or replaced.
type BulkResult struct {
	Inserted int64 `json:"inserted"`
	Matched  int64 `json:"matched"`
	Upserted int64 `json:"upserted"`
	Deleted  int64 `json:"deleted"`
}

// InsertOne inserts the document.
func (b *Bulk[T]) InsertOne(document T) { b.add("insertOne", object{"document": &document}) }

// ReplaceOne replaces one match.
func (b *Bulk[T]) ReplaceOne(filter Filter, document T, options WriteOptions) {
	b.add("replaceOne", object{"filter": syntaxOf(filter), "replacement": &document, "upsert": options.Upsert})
}

// UpdateOne updates one match.
func (b *Bulk[T]) UpdateOne(filter Filter, update Update, options WriteOptions) {
	b.update("updateOne", filter, update, options)
}

// UpdateMany updates all matches.
func (b *Bulk[T]) UpdateMany(filter Filter, update Update, options WriteOptions) {
	b.update("updateMany", filter, update, options)
}

// DeleteOne deletes one match.
func (b *Bulk[T]) DeleteOne(filter Filter) { b.add("deleteOne", object{"filter": syntaxOf(filter)}) }

// DeleteMany deletes all matches.
func (b *Bulk[T]) DeleteMany(filter Filter) { b.add("deleteMany", object{"filter": syntaxOf(filter)}) }

func (b *Bulk[T]) update(name string, filter Filter, update Update, options WriteOptions) {
	syntax, err := update.syntax()
	b.err = errors.Join(b.err, err)
	b.add(name, object{"filter": syntaxOf(filter), "update": json.RawMessage(syntax), "upsert": options.Upsert})
}

func (b *Bulk[T]) add(name string, args object) {
	text, err := json.Marshal(object{name: args})
	b.operations, b.err = append(b.operations, text), errors.Join(b.err, err)
}

// BulkWrite applies all operations in order, or none.
func (c *Collection[T]) BulkWrite(ctx context.Context, bulk Bulk[T]) (BulkResult, error) {
	if bulk.err != nil {
		return BulkResult{}, bulk.err
	}
	s := c.write("SELECT inserted, matched, upserted, deleted FROM doc_bulk_write($1::text::regclass, $2::jsonb)", c.table)
	s.bindJSON(json.Marshal(list(bulk.operations)))
	return one(collect(ctx, s, pgx.RowToStructByPos[BulkResult]))
}
