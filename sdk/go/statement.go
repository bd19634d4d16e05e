package phantomdb

import (
	"context"
	"errors"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// statement collects the SQL of a collection's method, its arguments, and the errors of encoding them.
type statement struct {
	client   *Client
	sql      string
	args     []any
	err      error
	readOnly bool
}

// bind returns the placeholder.
func (s *statement) bind(value any) string {
	s.args = append(s.args, value)
	return "$" + strconv.Itoa(len(s.args))
}

// bindJSON takes the result of an encoder.
func (s *statement) bindJSON(text []byte, err error) string {
	s.err = errors.Join(s.err, err)
	return s.bind(string(text))
}

func (s *statement) matches(filter Filter) string {
	return "doc_match(doc, " + s.bindJSON(syntaxOf(filter).MarshalJSON()) + "::jsonb)"
}

type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// run joins the transaction of ctx, or else makes one. A read first tries without, which saves two round trips.
// The rows are read before the commit, so an error in read leaves nothing behind.
func (s *statement) run(ctx context.Context, read func(pgx.Rows) error) error {
	if s.err != nil {
		return s.err
	}
	if tx, ok := ctx.Value(txKey{s.client}).(pgx.Tx); ok {
		return s.runOn(ctx, tx, read)
	}
	if s.readOnly {
		if err := s.runOn(ctx, s.client.Pool, read); err == nil || ctx.Err() != nil || !isTransient(err) {
			return err
		}
	}
	return s.client.Transaction(ctx, TxOptions{ReadOnly: s.readOnly}, func(ctx context.Context, tx pgx.Tx) error {
		return s.runOn(ctx, tx, read)
	})
}

func (s *statement) runOn(ctx context.Context, db querier, read func(pgx.Rows) error) error {
	rows, err := db.Query(ctx, s.sql, s.args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	return read(rows)
}

func isTransient(err error) bool {
	connect := new(pgconn.ConnectError)
	return isConflict(err) || isLoss(err) || isNetworkError(err) || errors.As(err, &connect)
}

// exec returns the number of affected rows.
func (s *statement) exec(ctx context.Context) (count int64, _ error) {
	err := s.run(ctx, func(rows pgx.Rows) error {
		rows.Close()
		count = rows.CommandTag().RowsAffected()
		return rows.Err()
	})
	if err != nil {
		return 0, err
	}
	return count, nil
}

func collect[R any](ctx context.Context, s *statement, read pgx.RowToFunc[R]) (result []R, _ error) {
	err := s.run(ctx, func(rows pgx.Rows) (err error) {
		result, err = pgx.CollectRows(rows, read)
		return err
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}
