package phantomdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Collection has documents that encoding/json converts from and to T. A number in an interface value is a [json.Number].
//
// A call joins the transaction of its context, also one of phantomgorm. Outside one, a write is applied exactly once.
type Collection[T any] struct {
	client        *Client
	table, getSQL string
	err           error
}

// Document is a stored document.
type Document[T any] struct {
	// ID is the _id if that is a string. Otherwise it is the result of [IntID] or [UUID.ID].
	ID string `json:"id"`
	// Version is 1 after the insert, and one more after each update.
	Version int64 `json:"version"`
	Value   T     `json:"value"`
}

// Page is the result of [Collection.FindPage].
type Page[T any] struct {
	Documents []Document[T] `json:"documents"`
	// Next finds the next page. It is nil on the last.
	Next *string `json:"next"`
}

// Change is the result of [Collection.FindAndModify].
type Change[T any] struct {
	// Before is nil if the document was inserted.
	Before *T          `json:"before"`
	After  Document[T] `json:"after"`
}

// CreateOptions configure a new collection.
type CreateOptions struct {
	// Schema is a JSON Schema that all documents must satisfy.
	Schema      json.RawMessage
	IfNotExists bool
}

// IndexOptions configure a new index.
type IndexOptions struct {
	Unique bool
	// Name is generated if it is empty.
	Name string
}

// FindOptions order, cut and project a result.
type FindOptions struct {
	Sort []Key
	// Limit 0 is none.
	Limit int
	// Include returns only these fields, and _id. Exclude returns all others.
	Include, Exclude []Field
	// Skip drops this many documents before the limit applies.
	Skip int
}

// ModifyOptions configure [Collection.FindAndModify].
type ModifyOptions struct {
	Sort   []Key
	Upsert bool
}

// NewCollection names a collection. It does not create it.
func NewCollection[T any](client *Client, name string) *Collection[T] {
	c := &Collection[T]{client: client, table: pgx.Identifier{name}.Sanitize()}
	c.getSQL = "SELECT doc, version FROM " + c.table + " WHERE _id = $1"
	if name == "" || strings.Contains(name, "\x00") {
		c.err = fmt.Errorf("%w: a collection's name must not be empty or contain NUL", ErrInvalid)
	}
	return c
}

// Create creates the collection's table.
func (c *Collection[T]) Create(ctx context.Context, options CreateOptions) error {
	const sql = "SELECT doc_create($1::text, NULLIF($2::text, '')::jsonb, $3::boolean)"
	_, err := c.write(sql, c.table, string(options.Schema), options.IfNotExists).exec(ctx)
	return err
}

// CreateIndex does nothing if that index exists.
func (c *Collection[T]) CreateIndex(ctx context.Context, options IndexOptions, keys ...Key) error {
	const sql = "SELECT doc_create_index($1::text::regclass, $4::json, $2::boolean, NULLIF($3::text, ''))"
	s := c.write(sql, c.table, options.Unique, options.Name)
	s.bindJSON(keysSyntax(keys))
	_, err := s.exec(ctx)
	return err
}

// Drop does nothing if the collection does not exist.
func (c *Collection[T]) Drop(ctx context.Context) error {
	_, err := c.write("DROP TABLE IF EXISTS " + c.table).exec(ctx)
	return err
}

// InsertOne returns the document's _id, which is generated if it has none.
func (c *Collection[T]) InsertOne(ctx context.Context, document T) (string, error) {
	s := c.write("INSERT INTO " + c.table + " (doc) VALUES ($1::jsonb) RETURNING _id")
	s.bindJSON(json.Marshal(&document))
	return one(collect(ctx, s, pgx.RowTo[string]))
}

// InsertMany inserts all or none, and returns their IDs in order.
func (c *Collection[T]) InsertMany(ctx context.Context, documents []T) ([]string, error) {
	s := c.write("INSERT INTO " + c.table + " (doc) SELECT value FROM jsonb_array_elements($1::jsonb) RETURNING _id")
	s.bindJSON(json.Marshal(list(documents)))
	return collect(ctx, s, pgx.RowTo[string])
}

// Get returns [pgx.ErrNoRows] without such a document.
func (c *Collection[T]) Get(ctx context.Context, id string) (Document[T], error) {
	return one(collect(ctx, c.read(c.getSQL, id), func(row pgx.CollectableRow) (Document[T], error) {
		document := Document[T]{ID: id}
		err := row.Scan(exact{&document.Value}, &document.Version)
		return document, err
	}))
}

// Find returns the documents that match.
func (c *Collection[T]) Find(ctx context.Context, filter Filter, options FindOptions) ([]Document[T], error) {
	return collect(ctx, c.query(filter, options, false, nil), scanDocument[T])
}

func scanDocument[T any](row pgx.CollectableRow) (d Document[T], err error) {
	err = row.Scan(&d.ID, exact{&d.Value}, &d.Version)
	return d, err
}

// FindOne returns the first match, or [pgx.ErrNoRows].
func (c *Collection[T]) FindOne(ctx context.Context, filter Filter, options FindOptions) (Document[T], error) {
	options.Limit = 1
	return one(c.Find(ctx, filter, options))
}

// FindPage needs a limit. after is nil, or the previous page's Next for the same sort.
func (c *Collection[T]) FindPage(ctx context.Context, filter Filter, options FindOptions, after *string) (Page[T], error) {
	limit := options.Limit
	if limit < 1 {
		return Page[T]{}, fmt.Errorf("%w: a page's limit must be positive", ErrInvalid)
	}
	options.Limit++
	keys := map[string]string{}
	documents, err := collect(ctx, c.query(filter, options, true, after), func(row pgx.CollectableRow) (d Document[T], err error) {
		var key string
		err = row.Scan(&d.ID, exact{&d.Value}, &d.Version, &key)
		keys[d.ID] = key
		return d, err
	})
	if len(documents) <= limit {
		return Page[T]{Documents: documents}, err
	}
	next := keys[documents[limit-1].ID]
	return Page[T]{documents[:limit], &next}, nil
}

// Count returns the number of documents that match.
func (c *Collection[T]) Count(ctx context.Context, filter Filter) (int64, error) {
	s := c.read("SELECT count(*) FROM " + c.table + " WHERE ")
	s.sql += s.matches(filter)
	return one(collect(ctx, s, pgx.RowTo[int64]))
}

// UpdateOne reports whether a document matched.
func (c *Collection[T]) UpdateOne(ctx context.Context, filter Filter, update Update) (bool, error) {
	return c.execOne(ctx, c.update(filter, update), filter)
}

// UpdateMany returns the number of documents that matched.
func (c *Collection[T]) UpdateMany(ctx context.Context, filter Filter, update Update) (int64, error) {
	return c.execMany(ctx, c.update(filter, update), filter)
}

// Replace returns the new version, or [pgx.ErrNoRows] without such a document.
func (c *Collection[T]) Replace(ctx context.Context, id string, document T) (int64, error) {
	return c.replace(ctx, id, document, nil)
}

// ReplaceVersion returns the new version, or [ErrVersionConflict] unless the document has the given one.
func (c *Collection[T]) ReplaceVersion(ctx context.Context, id string, document T, version int64) (int64, error) {
	version, err := c.replace(ctx, id, document, version)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, ErrVersionConflict
	}
	return version, err
}

// Upsert updates one match, or inserts a document made of the filter's equalities and the update.
func (c *Collection[T]) Upsert(ctx context.Context, filter Filter, update Update) (Document[T], error) {
	change, err := c.FindAndModify(ctx, filter, update, ModifyOptions{Upsert: true})
	return change.After, err
}

// FindAndModify updates the first match atomically, or returns [pgx.ErrNoRows].
func (c *Collection[T]) FindAndModify(ctx context.Context, filter Filter, update Update, options ModifyOptions) (Change[T], error) {
	s := c.write(`SELECT before, after -> '_id', after, version
		FROM doc_modify($1::text::regclass, $3::jsonb, $4::jsonb, $5::json, $2::boolean)`, c.table, options.Upsert)
	s.bindJSON(syntaxOf(filter).MarshalJSON())
	s.bindJSON(update.syntax())
	if len(options.Sort) > 0 {
		s.bindJSON(keysSyntax(options.Sort))
	} else {
		s.bind(nil)
	}
	return one(collect(ctx, s, func(row pgx.CollectableRow) (change Change[T], err error) {
		err = row.Scan(exact{&change.Before}, exact{(*documentID)(&change.After.ID)}, exact{&change.After.Value}, &change.After.Version)
		return change, err
	}))
}

// FindAndDelete deletes the first match atomically and returns it, or returns [pgx.ErrNoRows].
func (c *Collection[T]) FindAndDelete(ctx context.Context, filter Filter, sort ...Key) (Document[T], error) {
	s := c.write("DELETE FROM " + c.table)
	s.sql += c.firstMatch(s, filter, sort) + " RETURNING _id, doc, version"
	return one(collect(ctx, s, scanDocument[T]))
}

// DeleteOne reports whether a document matched.
func (c *Collection[T]) DeleteOne(ctx context.Context, filter Filter) (bool, error) {
	return c.execOne(ctx, c.write("DELETE FROM "+c.table), filter)
}

// DeleteMany returns the number of deleted documents.
func (c *Collection[T]) DeleteMany(ctx context.Context, filter Filter) (int64, error) {
	return c.execMany(ctx, c.write("DELETE FROM "+c.table), filter)
}

func (c *Collection[T]) write(sql string, args ...any) *statement {
	return &statement{client: c.client, sql: sql, args: args, err: c.err}
}

func (c *Collection[T]) read(sql string, args ...any) *statement {
	return &statement{client: c.client, sql: sql, args: args, err: c.err, readOnly: true}
}

func (c *Collection[T]) update(filter Filter, update Update) *statement {
	s := c.write("UPDATE " + c.table)
	args := s.bindJSON(update.syntax()) + "::jsonb"
	if update.needsContext() {
		args += ", " + s.bindJSON(syntaxOf(filter).MarshalJSON()) + "::jsonb, statement_timestamp()"
	}
	s.sql += " SET doc = doc_update(doc, " + args + ")"
	return s
}

func (c *Collection[T]) replace(ctx context.Context, id string, document T, version any) (int64, error) {
	const condition = "_id = $1 AND version = coalesce($2::bigint, version)"
	s := c.write("UPDATE "+c.table+" SET doc = $3::jsonb WHERE "+condition+" RETURNING version", id, version)
	s.bindJSON(json.Marshal(&document))
	return one(collect(ctx, s, pgx.RowTo[int64]))
}

func (c *Collection[T]) firstMatch(s *statement, filter Filter, sort []Key) string {
	matches := s.matches(filter)
	query := "SELECT _id FROM " + c.table + " WHERE " + matches
	if len(sort) > 0 {
		query += " ORDER BY doc_sort_key(doc, " + s.bindJSON(keysSyntax(sort)) + "::json)"
	}
	// The repeated filter selects an index under row security, and spares other rows with the same _id.
	return " WHERE _id = (" + query + " LIMIT 1 FOR UPDATE) AND " + matches
}

func (c *Collection[T]) execOne(ctx context.Context, s *statement, filter Filter) (bool, error) {
	s.sql += c.firstMatch(s, filter, nil)
	count, err := s.exec(ctx)
	return count > 0, err
}

func (c *Collection[T]) execMany(ctx context.Context, s *statement, filter Filter) (int64, error) {
	s.sql += " WHERE " + s.matches(filter)
	return s.exec(ctx)
}

// query makes pages without a sort follow the primary key.
func (c *Collection[T]) query(filter Filter, options FindOptions, isPaged bool, after *string) *statement {
	s := c.read("")
	doc, key, keyToText, textToKey := "doc", "_id", "%s", "%s::text"
	if len(options.Include)+len(options.Exclude) > 0 {
		doc = "doc_project(doc, " + s.bindJSON(projectionSyntax(options.Include, options.Exclude)) + "::jsonb)"
	}
	if len(options.Sort) > 0 {
		key = "doc_sort_key(doc, " + s.bindJSON(keysSyntax(options.Sort)) + "::json)"
		keyToText, textToKey = "encode(%s, 'hex')", "decode(%s::text, 'hex')"
	}
	s.sql = "SELECT _id, " + doc + ", version"
	if isPaged {
		s.sql += ", " + fmt.Sprintf(keyToText, key) + " AS key"
	}
	s.sql += " FROM " + c.table + " WHERE " + s.matches(filter)
	if after != nil {
		s.sql += " AND " + key + " > " + fmt.Sprintf(textToKey, s.bind(*after))
	}
	if isPaged || len(options.Sort) > 0 {
		s.sql += " ORDER BY " + key
	}
	if options.Limit != 0 {
		s.sql += " LIMIT " + s.bind(options.Limit) + "::bigint"
	}
	if options.Skip != 0 {
		s.sql += " OFFSET " + s.bind(options.Skip) + "::bigint"
	}
	return s
}
