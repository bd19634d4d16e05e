package phantomdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	defaultTimeout = 30 * time.Second
	minBackoff     = 5 * time.Millisecond
	maxBackoff     = 500 * time.Millisecond
	// The server keeps a mark for a day, and clocks may differ.
	maxKeyAge = 23 * time.Hour
)

// The key of an attempt contains its time.
var datedKey = regexp.MustCompile(`^(?:pg_local:)?(\d{10})\.[0-9a-f]{32}$`)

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
		if err := attempt.Begin(ctx, conn.Conn()); err != nil {
			return err
		}
		defer attempt.Rollback(ctx)
		if err := run(ctx, handle{attempt.tx, attempt}); err != nil {
			return err
		}
		return attempt.Commit(ctx)
	})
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
		attempt, err := newAttempt(c, options)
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

func mayHaveExpired(key string) bool {
	match := datedKey.FindStringSubmatch(key)
	if match == nil {
		return false
	}
	seconds, err := strconv.ParseInt(match[1], 10, 64)
	return err != nil || time.Since(time.Unix(seconds, 0)) > maxKeyAge
}

// resolve takes a new connection, since the pooled ones may be just as broken.
func (c *Client) resolve(ctx context.Context, key string, cause error) (bool, error) {
	const sql = "SELECT pg_catalog.pg_commit_resolve($1)"
	for number := 1; key != "" && sleep(ctx, backoff(number)); number++ {
		rows, err := queryOnce(ctx, c.cluster, c.cluster.nodes.candidates(), pgx.RowTo[bool], sql, key)
		if err == nil {
			if hasMark := slices.Contains(rows, true); hasMark || !mayHaveExpired(key) {
				return hasMark, nil
			}
			cause = errors.New("its commit mark may have expired")
			break
		}
		cause = err
		// A bad key, or a server without the function.
		if state := sqlState(err); strings.HasPrefix(state, "22") || strings.HasPrefix(state, "42") {
			break
		}
	}
	return false, &OutcomeUnknownError{Key: key, Cause: cause}
}
