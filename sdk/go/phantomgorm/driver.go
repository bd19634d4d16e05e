package phantomgorm

import (
	"context"
	"database/sql/driver"
	"errors"
	"sync/atomic"

	"github.com/jackc/pgx/v5/stdlib"

	phantomdb "phantomdb/sdk/go"
)

// connector borrows a connection for one attempt.
type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &attemptConn{Conn: conn.(*stdlib.Conn), done: func() {}}, nil
}

// attemptConn is a connection and its transaction. It ends the attempt from below database/sql, which by then has closed the
// function's rows and refuses its calls.
type attemptConn struct {
	*stdlib.Conn
	ctx         context.Context
	attempt     *phantomdb.Attempt
	done        func()
	hasReturned atomic.Bool
}

func (c *attemptConn) use(ctx context.Context, attempt *phantomdb.Attempt) {
	c.ctx, c.attempt, c.done = ctx, attempt, attempt.Use(ctx, c.Conn.Conn().PgConn())
}

func (c *attemptConn) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	return c, c.attempt.Begin(c.ctx, c.Conn.Conn())
}

func (c *attemptConn) Commit() error {
	if !c.hasReturned.Load() {
		c.attempt.Rollback(c.ctx)
		return errors.New("phantomdb: a transaction's function must not commit; it commits by returning nil")
	}
	return c.attempt.Commit(c.ctx)
}

func (c *attemptConn) Rollback() error {
	c.attempt.Rollback(c.ctx)
	return nil
}

func (c *attemptConn) Close() error {
	c.done()
	return c.Conn.Close()
}
