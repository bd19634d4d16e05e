// Package phantomgorm runs GORM's stock PostgreSQL dialect on a client's pool, and gives it a retrying transaction.
package phantomgorm

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	phantomdb "phantomdb/sdk/go"
)

// DB is a [gorm.DB] whose connections come from a client's pool.
type DB struct {
	*gorm.DB
	client   *phantomdb.Client
	attempts *sql.DB
}

// txKey finds the enclosing transaction in a context.
type txKey struct{ db *DB }

// Open passes its options to [gorm.Open].
func Open(client *phantomdb.Client, options ...gorm.Option) (*DB, error) {
	db, err := gorm.Open(postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(client.Pool)}), options...)
	if err != nil {
		return nil, err
	}
	if err := registerJournal(db); err != nil {
		return nil, err
	}
	attempts := sql.OpenDB(connector{stdlib.GetPoolConnector(client.Pool)})
	// The client's pool keeps the idle connections.
	attempts.SetMaxIdleConns(0)
	return &DB{db, client, attempts}, nil
}

// Transaction is as [phantomdb.Client.Transaction], and takes the place of GORM's own. Collections and sagas join it through the
// context that fn receives.
func (db *DB) Transaction(ctx context.Context, options phantomdb.TxOptions, fn func(context.Context, *gorm.DB) error) error {
	run := func(ctx context.Context, tx *gorm.DB) error { return fn(context.WithValue(ctx, txKey{db}, tx), tx) }
	if enclosing, ok := ctx.Value(txKey{db}).(*gorm.DB); ok {
		return enclosing.WithContext(ctx).Transaction(func(tx *gorm.DB) error { return run(ctx, tx) })
	}
	var changes journal
	err := db.client.RunAttempts(ctx, options, func(ctx context.Context, attempt *phantomdb.Attempt) error {
		changes.undo()
		return db.runAttempt(ctx, attempt, func(tx *sql.Tx) error {
			journals.Store(tx, &changes)
			defer journals.Delete(tx)
			ctx := attempt.Context(ctx)
			session := db.Session(&gorm.Session{NewDB: true, Context: ctx})
			session.Statement.ConnPool = tx
			return run(ctx, session)
		})
	})
	if unknown := new(phantomdb.OutcomeUnknownError); err != nil && !errors.As(err, &unknown) {
		changes.undo()
	}
	return err
}

func (db *DB) runAttempt(ctx context.Context, attempt *phantomdb.Attempt, run func(*sql.Tx) error) error {
	conn, err := db.attempts.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	var own *attemptConn
	err = conn.Raw(func(driverConn any) error {
		own = driverConn.(*attemptConn)
		own.use(ctx, attempt)
		return nil
	})
	if err != nil {
		return err
	}
	// The attempt ends the transaction with ctx. database/sql would do so too, from another goroutine.
	tx, err := conn.BeginTx(context.WithoutCancel(ctx), nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := run(tx); err != nil {
		return err
	}
	own.hasReturned.Store(true)
	if err = tx.Commit(); errors.Is(err, sql.ErrTxDone) {
		return phantomdb.ErrTransactionAborted
	}
	return err
}
