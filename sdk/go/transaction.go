package phantomdb

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	defaultTimeout = 30 * time.Second
	minBackoff     = 5 * time.Millisecond
	maxBackoff     = 500 * time.Millisecond
)

// TxOptions configure a transaction. The zero value has the defaults.
type TxOptions struct {
	// Isolation is by default the session's default_transaction_isolation.
	Isolation pgx.TxIsoLevel
	ReadOnly  bool
	// Timeout bounds all attempts together, as does the context. The default is 30 s.
	Timeout time.Duration
	// OnRetry is called before each retry, with the number of the failed attempt, from 1.
	OnRetry func(attempt int, err error, delay time.Duration)
	// NoResolve saves the commit mark. A lost response to COMMIT then returns an [OutcomeUnknownError].
	NoResolve bool
}

// txKey finds the enclosing transaction in a context.
type txKey struct{ client *Client }

// Transaction runs fn in a transaction that commits at most once. It runs fn again after a conflict or a lost connection.
// A nested call with the context that fn has received is a savepoint, and ignores its options.
func (c *Client) Transaction(ctx context.Context, options TxOptions, fn func(context.Context, pgx.Tx) error) error {
	run := func(ctx context.Context, tx pgx.Tx) error { return fn(context.WithValue(ctx, txKey{c}, tx), tx) }
	if enclosing, ok := ctx.Value(txKey{c}).(pgx.Tx); ok {
		return pgx.BeginFunc(ctx, enclosing, func(tx pgx.Tx) error { return run(ctx, tx) })
	}
	return c.RunAttempts(ctx, options, func(ctx context.Context, attempt *Attempt) error {
		conn, err := c.Pool.Acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release()
		defer attempt.Use(ctx, conn.Conn().PgConn())()
		tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: "BEGIN; " + attempt.Setup()})
		if err != nil {
			return err
		}
		// If the rollback fails, pgx closes the connection.
		defer tx.Rollback(ctx)
		if err := run(ctx, tx); err != nil {
			return err
		}
		if err := attempt.Prepare(ctx); err != nil {
			return err
		}
		return tx.Commit(ctx)
	})
}

// Attempt is one run of a transaction, for an ORM's hook. The hook calls Use, begins, runs Setup and the application's
// function, calls Prepare, and commits.
type Attempt struct {
	options      TxOptions
	key          string
	conn         *pgconn.PgConn
	isBroken     bool
	isCommitting bool
}

// Use closes conn when ctx ends, which releases its locks. Call the result before conn returns to its pool.
func (a *Attempt) Use(ctx context.Context, conn *pgconn.PgConn) (done func()) {
	a.conn = conn
	socket := conn.Conn()
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	return func() {
		if !stop() {
			conn.Close(ctx)
		}
		a.isBroken = conn.IsClosed()
	}
}

// Setup returns the first statements of the transaction, for one round trip.
func (a *Attempt) Setup() string {
	var statements []string
	if a.options.Isolation != "" {
		statements = append(statements, "SET TRANSACTION ISOLATION LEVEL "+string(a.options.Isolation))
	}
	if a.options.ReadOnly {
		statements = append(statements, "SET TRANSACTION READ ONLY")
	}
	// The server then stops a statement whose connection was closed at the deadline.
	statements = append(statements, "SET LOCAL client_connection_check_interval = 250")
	if a.key != "" {
		statements = append(statements, "SELECT pg_catalog.pg_commit_mark('"+a.key+"')")
	}
	return strings.Join(statements, "; ")
}

// Prepare checks that the transaction can commit. From then on, an error can leave its outcome unknown.
func (a *Attempt) Prepare(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case a.conn.IsClosed() || a.conn.TxStatus() == 'E':
		return ErrTransactionAborted
	case a.conn.TxStatus() == 'I':
		return errors.New("phantomdb: the function has ended its own transaction")
	}
	a.isCommitting = true
	return nil
}

func (a *Attempt) isLost(err error) bool {
	switch {
	case a.conn == nil:
		connect := new(pgconn.ConnectError)
		return errors.As(err, &connect) || errors.Is(err, driver.ErrBadConn)
	case a.isCommitting:
		return a.isBroken || isLoss(err) || sqlState(err) == ""
	default:
		return isLoss(err) || a.isBroken && (isNetworkError(err) || errors.Is(err, driver.ErrBadConn))
	}
}

// RunAttempts calls run until an attempt commits. [Client.Transaction] and the ORM hooks are built on it.
//
// Each attempt writes a commit mark with a new key. If the response to its COMMIT is lost, pg_commit_resolve either finds the
// mark or ensures that the attempt never commits, so a retry is safe.
func (c *Client) RunAttempts(ctx context.Context, options TxOptions, run func(context.Context, *Attempt) error) error {
	levels := []pgx.TxIsoLevel{"", pgx.ReadUncommitted, pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable}
	if !slices.Contains(levels, options.Isolation) {
		return fmt.Errorf("phantomdb: unknown isolation level %q", options.Isolation)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(options.Timeout, defaultTimeout))
	defer cancel()
	for number := 1; ; number++ {
		attempt, err := newAttempt(options)
		if err != nil {
			return err
		}
		if err = run(ctx, attempt); err == nil {
			return nil
		}
		isLost := attempt.isLost(err)
		if isLost {
			c.cluster.requestDiscovery()
		}
		if isLost && attempt.isCommitting && !options.ReadOnly {
			if isCommitted, unknown := c.resolve(ctx, attempt.key, err); isCommitted || unknown != nil {
				return unknown
			}
		}
		if ctx.Err() == nil && !isLost && !isConflict(err) {
			return err
		}
		delay := backoff(number)
		if options.OnRetry != nil && ctx.Err() == nil {
			options.OnRetry(number, err, delay)
		}
		if !sleep(ctx, delay) {
			if errors.Is(ctx.Err(), context.Canceled) {
				return errors.Join(ctx.Err(), err)
			}
			return errors.Join(ErrDeadlineExceeded, ctx.Err(), err)
		}
	}
}

func newAttempt(options TxOptions) (*Attempt, error) {
	if options.ReadOnly || options.NoResolve {
		return &Attempt{options: options}, nil
	}
	key := make([]byte, 16)
	_, err := cryptorand.Read(key)
	return &Attempt{options: options, key: hex.EncodeToString(key)}, err
}

// backoff is exponential, with full jitter.
func backoff(failures int) time.Duration {
	return rand.N(min(minBackoff<<min(failures-1, 10), maxBackoff))
}

// Resolve reports whether the transaction behind an [OutcomeUnknownError] has committed. After false it never will.
// It tries until ctx ends, or for 30 s if ctx has no deadline.
func (c *Client) Resolve(ctx context.Context, key string) (bool, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	return c.resolve(ctx, key, errors.New("no node has responded"))
}

// resolve takes a new connection, since the pooled ones may be just as broken.
func (c *Client) resolve(ctx context.Context, key string, cause error) (bool, error) {
	const sql = "SELECT pg_catalog.pg_commit_resolve($1)"
	for number := 1; key != "" && sleep(ctx, backoff(number)); number++ {
		rows, err := queryOnce(ctx, c.cluster, c.cluster.nodes.candidates(), pgx.RowTo[bool], sql, key)
		if err == nil {
			return slices.Contains(rows, true), nil
		}
		cause = err
		// A bad key, or a server without the function.
		if state := sqlState(err); strings.HasPrefix(state, "22") || strings.HasPrefix(state, "42") {
			break
		}
	}
	return false, &OutcomeUnknownError{Key: key, Cause: cause}
}
