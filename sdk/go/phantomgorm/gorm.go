// Package phantomgorm runs GORM's stock PostgreSQL dialect on a client's pool, and gives it a retrying transaction.
package phantomgorm

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	phantomdb "phantomdb/sdk/go"
)

// DB is a [gorm.DB] whose connections come from a client's pool.
type DB struct {
	*gorm.DB
	client *phantomdb.Client
	pool   *sql.DB
}

// txKey finds the enclosing transaction in a context.
type txKey struct{ db *DB }

// Open passes its options to [gorm.Open].
func Open(client *phantomdb.Client, options ...gorm.Option) (*DB, error) {
	pool := stdlib.OpenDBFromPool(client.Pool)
	db, err := gorm.Open(postgres.New(postgres.Config{Conn: pool}), options...)
	if err != nil {
		return nil, err
	}
	return &DB{db, client, pool}, nil
}

// Transaction is as [phantomdb.Client.Transaction], and takes the place of GORM's own.
func (db *DB) Transaction(ctx context.Context, options phantomdb.TxOptions, fn func(context.Context, *gorm.DB) error) error {
	run := func(ctx context.Context, tx *gorm.DB) error { return fn(context.WithValue(ctx, txKey{db}, tx), tx) }
	if enclosing, ok := ctx.Value(txKey{db}).(*gorm.DB); ok {
		return enclosing.WithContext(ctx).Transaction(func(tx *gorm.DB) error { return run(ctx, tx) })
	}
	return db.client.RunAttempts(ctx, options, func(ctx context.Context, attempt *phantomdb.Attempt) error {
		conn, err := db.pool.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		var done func()
		err = conn.Raw(func(driverConn any) error {
			done = attempt.Use(ctx, driverConn.(*stdlib.Conn).Conn().PgConn())
			return nil
		})
		if err != nil {
			return err
		}
		defer done()
		// The attempt ends the transaction with ctx. database/sql would do so too, from another goroutine.
		tx, err := conn.BeginTx(context.WithoutCancel(ctx), nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, attempt.Setup()); err != nil {
			return err
		}
		session := db.Session(&gorm.Session{NewDB: true, Context: ctx})
		session.Statement.ConnPool = tx
		if err := run(ctx, session); err != nil {
			return err
		}
		if err := attempt.Prepare(ctx); err != nil {
			return err
		}
		return tx.Commit()
	})
}
