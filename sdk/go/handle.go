package phantomdb

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// handle is the transaction or savepoint that a function receives. pgx refuses a call after the end of a transaction, but only
// the attempt's lock makes that hold for a goroutine that is racing with the end.
type handle struct {
	pgx.Tx
	attempt *Attempt
}

func (h handle) lock() (unlock func()) {
	h.attempt.calls.RLock()
	return h.attempt.calls.RUnlock
}

func (h handle) Begin(ctx context.Context) (pgx.Tx, error) {
	defer h.lock()()
	savepoint, err := h.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return handle{savepoint, h.attempt}, nil
}

func (h handle) Commit(ctx context.Context) error {
	if h.Tx == h.attempt.tx {
		h.attempt.Rollback(ctx)
		return errors.New("phantomdb: a transaction's function must not commit; it commits by returning nil")
	}
	defer h.lock()()
	return h.Tx.Commit(ctx)
}

func (h handle) Rollback(ctx context.Context) error {
	if h.Tx == h.attempt.tx {
		h.attempt.Rollback(ctx)
		return nil
	}
	defer h.lock()()
	return h.Tx.Rollback(ctx)
}

func (h handle) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	defer h.lock()()
	return h.Tx.Exec(ctx, sql, args...)
}

func (h handle) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	defer h.lock()()
	return h.Tx.Query(ctx, sql, args...)
}

func (h handle) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	defer h.lock()()
	return h.Tx.QueryRow(ctx, sql, args...)
}

func (h handle) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	defer h.lock()()
	return h.Tx.Prepare(ctx, name, sql)
}

func (h handle) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	defer h.lock()()
	return h.Tx.SendBatch(ctx, batch)
}

func (h handle) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource) (int64, error) {
	defer h.lock()()
	return h.Tx.CopyFrom(ctx, table, columns, rows)
}

// Conn returns nil once the attempt has ended, because the connection may have another borrower.
func (h handle) Conn() *pgx.Conn {
	defer h.lock()()
	if h.attempt.hasEnded {
		return nil
	}
	return h.Tx.Conn()
}
