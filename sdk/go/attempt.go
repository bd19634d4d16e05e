package phantomdb

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// The server refuses to end the transaction between these two statements.
	guard   = "SET LOCAL phantomdb.transaction_guard = on"
	unguard = "RESET phantomdb.transaction_guard"
	// The function may have made its transaction read-only.
	needsMark = "pg_catalog.current_setting('transaction_read_only') = 'off' OR pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL"
)

// Attempt is one run of a transaction, for an ORM's hook. The hook calls Use and Begin, runs the application's function, and
// calls Commit or Rollback.
//
// If the ORM must send BEGIN and COMMIT itself, the hook runs Setup after the first and calls Prepare before the second. Nothing
// then keeps the function from ending the transaction.
type Attempt struct {
	client  *Client
	options TxOptions
	key     string
	conn    *pgconn.PgConn
	tx      pgx.Tx
	// Each call of the function holds a read lock, so that none follows the end of the transaction.
	calls    sync.RWMutex
	hasEnded bool
	isBroken bool
	// pgx also closes a connection for what the function does: open rows, or the end of a statement's context.
	isBrokenByCaller bool
	isCommitting     bool
}

func newAttempt(client *Client, options TxOptions) (*Attempt, error) {
	if options.ReadOnly || options.NoResolve {
		return &Attempt{client: client, options: options}, nil
	}
	random := make([]byte, 16)
	_, err := rand.Read(random)
	return &Attempt{client: client, options: options, key: fmt.Sprintf("pg_local:%d.%x", time.Now().Unix(), random)}, err
}

// Use closes conn when ctx ends, which releases its locks. Call the result before conn returns to its pool.
func (a *Attempt) Use(ctx context.Context, conn *pgconn.PgConn) (done func()) {
	a.conn = conn
	transport := conn.Conn()
	if secure, ok := transport.(*tls.Conn); ok {
		transport = secure.NetConn()
	}
	own, isOwn := transport.(*socket)
	if isOwn {
		own.wasInterrupted.Store(false)
	}
	stop := context.AfterFunc(ctx, func() { transport.Close() })
	return func() {
		if !stop() {
			conn.Close(ctx)
		}
		a.isBroken = conn.IsClosed()
		a.isBrokenByCaller = a.isBrokenByCaller || isOwn && own.wasInterrupted.Load()
	}
}

// Begin starts the transaction on the connection that Use was given. Only Commit and Rollback can end it.
func (a *Attempt) Begin(ctx context.Context, conn *pgx.Conn) (err error) {
	options := pgx.TxOptions{BeginQuery: "BEGIN; " + a.Setup() + "; " + guard, CommitQuery: a.mark() + unguard + "; COMMIT"}
	a.tx, err = conn.BeginTx(ctx, options)
	return err
}

// Context returns a context with which collections, sagas and [Client.Transaction] join the attempt. Call it after Begin.
func (a *Attempt) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, txKey{a.client}, handle{a.tx, a})
}

// Commit writes the commit mark and commits, in one round trip. It leaves the connection idle or closed.
func (a *Attempt) Commit(ctx context.Context) error {
	a.calls.Lock()
	defer a.calls.Unlock()
	if a.hasEnded {
		return ErrTransactionAborted
	}
	if err := a.check(ctx); err != nil {
		a.rollback(ctx)
		return err
	}
	a.hasEnded, a.isCommitting = true, true
	return a.tx.Commit(ctx)
}

// Rollback leaves the connection idle or closed. It does nothing after Commit or Rollback.
func (a *Attempt) Rollback(ctx context.Context) {
	a.calls.Lock()
	defer a.calls.Unlock()
	if !a.hasEnded {
		a.rollback(ctx)
	}
}

func (a *Attempt) rollback(ctx context.Context) {
	a.hasEnded, a.isBrokenByCaller = true, a.conn.IsBusy()
	// A node without the transaction guard rejects this in a failed transaction. If the rollback fails, pgx closes the connection.
	_, _ = a.tx.Exec(ctx, unguard)
	_ = a.tx.Rollback(ctx)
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
	return strings.Join(statements, "; ")
}

// Prepare checks that the transaction can commit, and writes the commit mark. From then on, an error can leave its outcome unknown.
func (a *Attempt) Prepare(ctx context.Context) error {
	err := a.check(ctx)
	if err == nil && a.key != "" {
		err = a.conn.Exec(ctx, a.mark()).Close()
	}
	a.isCommitting = err == nil
	return err
}

// mark comes last in the transaction, because it would take the snapshot.
func (a *Attempt) mark() string {
	if a.key == "" {
		return ""
	}
	return "SELECT pg_catalog.pg_commit_mark('" + a.key + "') WHERE " + needsMark + "; "
}

func (a *Attempt) check(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case a.conn.IsBusy():
		return errors.New("phantomdb: the function has left rows or a batch open")
	case a.conn.IsClosed() || a.conn.TxStatus() == 'E':
		return ErrTransactionAborted
	case a.conn.TxStatus() == 'I':
		return errors.New("phantomdb: the function has ended its own transaction")
	}
	return nil
}

func (a *Attempt) isLost(err error) bool {
	switch {
	case a.conn == nil:
		connect := new(pgconn.ConnectError)
		return errors.As(err, &connect) || errors.Is(err, driver.ErrBadConn)
	case isLoss(err):
		return true
	case a.isCommitting:
		server := new(pgconn.PgError)
		return !errors.As(err, &server) || server.Severity != "ERROR"
	default:
		return a.isBroken && !a.isBrokenByCaller && (isNetworkError(err) || errors.Is(err, driver.ErrBadConn))
	}
}
