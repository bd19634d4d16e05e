// The agent (see sdk/test/agent.py) for the Go client and GORM.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"

	phantomdb "phantomdb/sdk/go"
	"phantomdb/sdk/go/phantomgorm"
)

type request struct {
	ID                      int
	Op, URL, SQL, Key, Call string
	Discover, Resolve       bool
	Saga                    int64
	Steps                   []step
	Step                    step
	Query, Side             string
	Count                   int
	Isolation               pgx.TxIsoLevel
	ReadOnly                bool          `json:"read_only"`
	Timeout                 time.Duration `json:"timeout_ms"`
	NodeTimeout             time.Duration `json:"node_timeout_ms"`
}

type step struct {
	SQL, Swallow, Saga, Key string
	Own, Mistake            string
	Fail, Cancel            bool
	Join, Objects           bool
	Nested, Late, Group     []step
	Transfer                []int
	Collection, Call        string
	Args                    json.RawMessage
}

// handle is a transaction of pgx or GORM.
type handle interface {
	value(ctx context.Context, sql string) (string, error)
	move(ctx context.Context, account, change int) error
	note(ctx context.Context, transfer int) error
	end(ctx context.Context, method string) error
	leaveRows(ctx context.Context) error
}

type pgxHandle struct{ tx pgx.Tx }

func (h pgxHandle) value(ctx context.Context, sql string) (value string, err error) {
	err = h.tx.QueryRow(ctx, sql).Scan(&value)
	return value, err
}

func (h pgxHandle) move(ctx context.Context, account, change int) error {
	var balance int
	if err := h.tx.QueryRow(ctx, "SELECT balance FROM account WHERE id = $1", account).Scan(&balance); err != nil {
		return err
	}
	_, err := h.tx.Exec(ctx, "UPDATE account SET balance = $1 WHERE id = $2", balance+change, account)
	return err
}

func (h pgxHandle) note(ctx context.Context, transfer int) error {
	_, err := h.tx.Exec(ctx, "INSERT INTO ledger (transfer) VALUES ($1)", transfer)
	return err
}

type gormHandle struct{ tx *gorm.DB }
type account struct{ ID, Balance int }
type ledger struct{ Transfer int }

func (h gormHandle) value(ctx context.Context, sql string) (value string, err error) {
	err = h.tx.WithContext(ctx).Raw(sql).Scan(&value).Error
	return value, err
}

func (h gormHandle) move(_ context.Context, id, change int) error {
	var row account
	if err := h.tx.First(&row, id).Error; err != nil {
		return err
	}
	return h.tx.Model(&row).Update("balance", row.Balance+change).Error
}

func (h gormHandle) note(_ context.Context, transfer int) error {
	return h.tx.Create(&ledger{transfer}).Error
}

var (
	errApplication = errors.New("an error of the application")
	client         *phantomdb.Client
	orm            *phantomgorm.DB
	lastCancel     atomic.Value
)

func open(ctx context.Context, r request) (err error) {
	if client != nil {
		go client.Close()
	}
	options := phantomdb.Options{NoDiscovery: !r.Discover, NodeTimeout: r.NodeTimeout * time.Millisecond}
	options.Configure = func(config *pgxpool.Config) { config.MaxConns = 16 }
	if client, err = phantomdb.Connect(ctx, r.URL, options); err == nil && os.Args[1] == "gorm" {
		orm, err = phantomgorm.Open(client, &gorm.Config{Logger: logger.Discard, NamingStrategy: schema.NamingStrategy{SingularTable: true}})
	}
	return err
}

func transaction(ctx context.Context, options phantomdb.TxOptions, steps []step) (result any, err error) {
	ctx = withObjects(ctx)
	run := func(ctx context.Context, h handle) (err error) {
		result, err = runSteps(ctx, h, steps)
		return err
	}
	if orm != nil {
		err = orm.Transaction(ctx, options, func(ctx context.Context, tx *gorm.DB) error { return run(ctx, gormHandle{tx}) })
	} else {
		err = client.Transaction(ctx, options, func(ctx context.Context, tx pgx.Tx) error { return run(ctx, pgxHandle{tx}) })
	}
	return result, err
}

func runSteps(ctx context.Context, h handle, steps []step) (result any, err error) {
	for _, step := range steps {
		if result, err = runStep(ctx, h, step); err != nil {
			break
		}
	}
	return result, err
}

func runStep(ctx context.Context, h handle, s step) (any, error) {
	switch {
	case s.SQL != "":
		return h.value(ctx, s.SQL)
	case s.Swallow != "":
		_, _ = h.value(ctx, s.Swallow)
	case s.Fail:
		return "", errApplication
	case s.Nested != nil:
		_, _ = transaction(ctx, phantomdb.TxOptions{}, s.Nested)
	case s.Transfer != nil:
		if err := h.move(ctx, s.Transfer[1], -1); err != nil {
			return "", err
		}
		if err := h.move(ctx, s.Transfer[2], 1); err != nil {
			return "", err
		}
		return "", h.note(ctx, s.Transfer[0])
	case s.Saga != "":
		args := decode[[2]int](s.Args)
		id, err := client.Sagas().Start(ctx, s.Saga, s.Key, args[0], args[1])
		return strconv.FormatInt(id, 10), err
	case s.Collection != "":
		return callCollection(ctx, s)
	case s.Cancel:
		return h.value(ctx, "SELECT pg_sleep(3600)::text")
	}
	return "", misuse(ctx, h, s)
}

func saga(ctx context.Context, r request) (any, error) {
	sagas := client.Sagas()
	switch r.Call {
	case "wait":
		return sagas.Wait(ctx, r.Saga)
	case "get":
		saga, err := sagas.Get(ctx, r.Saga)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil, nil
		}
		return saga.State, err
	case "steps":
		steps, err := sagas.Steps(ctx, r.Saga)
		return len(steps), err
	}
	repairs := map[string]func(context.Context, int64, string) error{"retry": sagas.Retry, "skip": sagas.Skip, "abort": sagas.Abort}
	return nil, repairs[r.Call](ctx, r.Saga, "a test")
}

func serve(r request, retries *int) (any, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	switch r.Op {
	case "open":
		return nil, open(ctx, r)
	case "transaction":
		lastCancel.Store(cancel)
		options := phantomdb.TxOptions{Isolation: r.Isolation, ReadOnly: r.ReadOnly, NoResolve: !r.Resolve, Timeout: r.Timeout * time.Millisecond}
		options.OnRetry = func(attempt int, _ error, _ time.Duration) { *retries = attempt }
		return transaction(ctx, options, r.Steps)
	case "join":
		join()
		return nil, nil
	case "cancel":
		lastCancel.Load().(context.CancelFunc)()
		return nil, nil
	case "query", "follower":
		var value string
		err := map[string]*pgxpool.Pool{"query": client.Pool, "follower": client.Follower}[r.Op].QueryRow(ctx, r.SQL).Scan(&value)
		return value, err
	case "collection":
		return callCollection(ctx, r.Step)
	case "open_driver":
		return nil, openDriver(ctx, r.URL)
	case "time":
		return timeQueries(ctx, r)
	case "nodes":
		return client.Nodes(), nil
	case "resolve":
		return client.Resolve(ctx, r.Key)
	}
	return saga(ctx, r)
}

func describe(err error) map[string]any {
	response := map[string]any{"error": "other", "message": err.Error()}
	if server := new(pgconn.PgError); errors.As(err, &server) {
		response["error"] = server.Code
	}
	if unknown := new(phantomdb.OutcomeUnknownError); errors.As(err, &unknown) {
		response["error"], response["key"] = "unknown", unknown.Key
	}
	kinds := map[string]error{
		"deadline": phantomdb.ErrDeadlineExceeded, "aborted": phantomdb.ErrTransactionAborted,
		"application": errApplication, "canceled": context.Canceled,
		"version": phantomdb.ErrVersionConflict, "invalid": phantomdb.ErrInvalid,
	}
	for kind, target := range kinds {
		if errors.Is(err, target) {
			response["error"] = kind
		}
	}
	return response
}

func main() {
	var output sync.Mutex
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r request
		if err := input.Decode(&r); err != nil {
			panic(err)
		}
		go func() {
			retries := 0
			result, err := serve(r, &retries)
			response := map[string]any{"result": result}
			if err != nil {
				response = describe(err)
			}
			response["id"], response["retries"] = r.ID, retries
			output.Lock()
			defer output.Unlock()
			if err := json.NewEncoder(os.Stdout).Encode(response); err != nil {
				panic(err)
			}
		}()
	}
}
