package phantomdb

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Stage is a stage of an aggregation pipeline.
type Stage struct {
	syntax any
	err    error
}

// TrustedStage takes JSON in MongoDB's syntax unchecked, such as a $group. No part of it may come from a user.
func TrustedStage(syntax string) Stage { return Stage{syntax: json.RawMessage(syntax)} }

// Match keeps the documents that match.
func Match(filter Filter) Stage { return Stage{syntax: object{"$match": syntaxOf(filter)}} }

// Skip drops the first documents.
func Skip(count int) Stage { return Stage{syntax: object{"$skip": count}} }

// Limit keeps the first documents.
func Limit(count int) Stage { return Stage{syntax: object{"$limit": count}} }

// Sort orders the documents.
func Sort(keys ...Key) Stage {
	text, err := keysSyntax(keys)
	return Stage{object{"$sort": json.RawMessage(text)}, err}
}

// Aggregate runs a pipeline on a collection, and decodes each result as an R.
func Aggregate[R, T any](ctx context.Context, c *Collection[T], pipeline ...Stage) ([]R, error) {
	s := c.read("SELECT * FROM doc_aggregate($1::text::regclass, $2::json)", c.table)
	stages := make([]any, len(pipeline))
	for i, stage := range pipeline {
		stages[i], s.err = stage.syntax, errors.Join(s.err, stage.err)
	}
	s.bindJSON(json.Marshal(stages))
	return collect(ctx, s, scanValue[R])
}

// Distinct returns the values of a field in ascending order. An array counts as its elements.
func Distinct[V, T any](ctx context.Context, c *Collection[T], field Field, filter Filter) ([]V, error) {
	s := c.read("SELECT * FROM doc_distinct($1::text::regclass, $2::text, $3::jsonb)", c.table, string(field))
	s.err = errors.Join(s.err, field.check())
	s.bindJSON(syntaxOf(filter).MarshalJSON())
	return collect(ctx, s, scanValue[V])
}

func scanValue[V any](row pgx.CollectableRow) (value V, err error) {
	err = row.Scan(exact{&value})
	return value, err
}
