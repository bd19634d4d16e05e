package phantomdb

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// SagaState is the column state of pg_sagas.
type SagaState string

// The states of a saga. A stuck one needs [Sagas.Retry], [Sagas.Skip] or [Sagas.Abort].
const (
	SagaRunning      SagaState = "running"
	SagaCompensating SagaState = "compensating"
	SagaCompleted    SagaState = "completed"
	SagaCompensated  SagaState = "compensated"
	SagaStuck        SagaState = "stuck"
)

// Saga is a row of pg_sagas.
type Saga struct {
	ID             int64
	Name           string
	State          SagaState
	IdempotencyKey *string
	Error          *string
	Started        time.Time
	Ended          *time.Time
}

// SagaStep is a row of pg_saga_steps: a step that has begun, or its compensation.
type SagaStep struct {
	Name        string
	Compensates bool
	State       string
	Attempts    int
	Error       *string
}

// Sagas starts, awaits, inspects and repairs sagas. Each call is a transaction, or joins the [Client.Transaction] of its context.
type Sagas struct{ client *Client }

// Sagas returns the saga functions.
func (c *Client) Sagas() Sagas {
	return Sagas{c}
}

// Start returns the saga's ID. A second call with the same idempotency key returns the first ID and starts nothing. An empty
// key is no key. The arguments are sent as text, and the server converts them to the types of the saga's parameters.
func (s Sagas) Start(ctx context.Context, name, key string, args ...any) (int64, error) {
	fields := make([]string, len(args))
	for i := range args {
		fields[i] = fmt.Sprintf("$%d::text", i+3)
	}
	sql := "SELECT pg_catalog.saga_start($1, ROW(" + strings.Join(fields, ", ") + "), NULLIF($2, ''))"
	// This mode encodes each argument by its Go type.
	return one(query(ctx, s, TxOptions{}, pgx.RowTo[int64], sql, append([]any{pgx.QueryExecModeExec, name, key}, args...)...))
}

// Wait returns the state once the saga has ended or is stuck. The context bounds it.
func (s Sagas) Wait(ctx context.Context, id int64) (SagaState, error) {
	// A longer transaction would delay the drain of a node.
	const sql = "SELECT pg_catalog.saga_wait($1, '1s')"
	for {
		state, err := one(query(ctx, s, TxOptions{ReadOnly: true}, pgx.RowTo[SagaState], sql, id))
		if err != nil || state != SagaRunning && state != SagaCompensating {
			return state, err
		}
	}
}

// Get returns [pgx.ErrNoRows] if the saga does not exist or belongs to another role.
func (s Sagas) Get(ctx context.Context, id int64) (Saga, error) {
	const sql = "SELECT id, name, state, idempotency_key, error, started, ended FROM pg_catalog.pg_sagas WHERE id = $1"
	return one(query(ctx, s, TxOptions{ReadOnly: true}, pgx.RowToStructByPos[Saga], sql, id))
}

// Steps returns the steps in the order in which they began.
func (s Sagas) Steps(ctx context.Context, id int64) ([]SagaStep, error) {
	const sql = "SELECT name, compensates, state, attempts, error FROM pg_catalog.pg_saga_steps WHERE saga = $1 ORDER BY began, step"
	return query(ctx, s, TxOptions{ReadOnly: true}, pgx.RowToStructByPos[SagaStep], sql, id)
}

// Retry retries the failed step.
func (s Sagas) Retry(ctx context.Context, id int64, reason string) error {
	return s.repair(ctx, "saga_retry", id, reason)
}

// Skip counts the failed step of a stuck saga as done.
func (s Sagas) Skip(ctx context.Context, id int64, reason string) error {
	return s.repair(ctx, "saga_skip", id, reason)
}

// Abort compensates all steps.
func (s Sagas) Abort(ctx context.Context, id int64, reason string) error {
	return s.repair(ctx, "saga_abort", id, reason)
}

func (s Sagas) repair(ctx context.Context, function string, id int64, reason string) error {
	return s.client.Transaction(ctx, TxOptions{}, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "SELECT pg_catalog."+function+"($1, $2)", id, reason)
		return err
	})
}

func query[T any](ctx context.Context, s Sagas, options TxOptions, read pgx.RowToFunc[T], sql string, args ...any) ([]T, error) {
	var result []T
	err := s.client.Transaction(ctx, options, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, sql, args...)
		if err == nil {
			result, err = pgx.CollectRows(rows, read)
		}
		return err
	})
	return result, err
}

func one[T any](rows []T, err error) (row T, _ error) {
	if err != nil {
		return row, err
	}
	if len(rows) == 0 {
		return row, pgx.ErrNoRows
	}
	return rows[0], nil
}
