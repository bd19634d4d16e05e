package phantomdb

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	objectInUse = "55006"
	changesSQL  = `SELECT c.end_lsn::text, c.lsn::text, commit_time, operation, %s
		FROM pg_catalog.pg_changes($1::text::name, wait => '1 s', publications => $2::text[]) c ORDER BY c.lsn`
	rowColumns      = "coalesce(schema_name, ''), coalesce(table_name, ''), old_row, new_row"
	documentColumns = `coalesce(new_row ->> '_id', old_row ->> '_id', ''), new_row -> 'doc', coalesce(new_row ->> 'version', ''),
		ARRAY[schema_name, table_name] = (SELECT ARRAY[nspname::text, relname::text]
			FROM pg_class r JOIN pg_namespace n ON n.oid = relnamespace WHERE r.oid = $3::text::regclass)`
	advanceSQL = "SELECT 1 FROM pg_catalog.pg_replication_slot_advance($1::text::name, $2::text::pg_lsn)"
)

// Event has what all changes have.
type Event struct {
	// LSN is the same when a change is delivered again. EndLSN is the same for all changes of a transaction.
	LSN, EndLSN string
	CommitTime  *time.Time
	// Operation is insert, update, delete, truncate or message.
	Operation string
}

func (e *Event) scan(row pgx.CollectableRow, others ...any) error {
	return row.Scan(append([]any{&e.EndLSN, &e.LSN, &e.CommitTime, &e.Operation}, others...)...)
}

// RowEvent is a change of any table. A message has no table, and its prefix and content in New.
type RowEvent struct {
	Event
	Schema, Table string
	// Old is the replica identity before an update or delete. A number is a json.Number.
	Old, New map[string]any
}

// DocumentEvent is a change of a collection.
type DocumentEvent[T any] struct {
	Event
	// ID is empty after a truncation.
	ID string
	// Document is the result of an insert or update, and otherwise nil.
	Document *Document[T]
}

// fetched is a change that is not yet returned. One to skip has no event.
type fetched[E any] struct {
	end   string
	event *E
}

// ChangeStream delivers each change of a replication slot at least once, in the order of the commits, to one goroutine.
type ChangeStream[E any] struct {
	slot  string
	fetch *statement
	scan  pgx.RowToFunc[fetched[E]]
	batch []fetched[E]
	// unacknowledged is the end of the last transaction that was returned whole.
	unacknowledged string
}

// Changes reads an existing slot. Without publications it has all of them, or all tables if the slot's plugin is wal2json.
func (c *Client) Changes(slot string, publications ...string) *ChangeStream[RowEvent] {
	fetch := &statement{client: c, sql: fmt.Sprintf(changesSQL, rowColumns), args: []any{slot, orNull(publications)}, readOnly: true}
	return &ChangeStream[RowEvent]{slot: slot, fetch: fetch, scan: func(row pgx.CollectableRow) (fetched[RowEvent], error) {
		var e RowEvent
		err := e.scan(row, &e.Schema, &e.Table, exact{&e.Old}, exact{&e.New})
		return fetched[RowEvent]{e.EndLSN, &e}, err
	}}
}

// Changes is as [Client.Changes], but skips and acknowledges the changes of other tables.
func (c *Collection[T]) Changes(slot string, publications ...string) *ChangeStream[DocumentEvent[T]] {
	fetch := c.read(fmt.Sprintf(changesSQL, documentColumns), slot, orNull(publications), c.table)
	return &ChangeStream[DocumentEvent[T]]{slot: slot, fetch: fetch, scan: scanDocumentEvent[T]}
}

func orNull(names []string) []string {
	return append([]string(nil), names...)
}

func scanDocumentEvent[T any](row pgx.CollectableRow) (fetched[DocumentEvent[T]], error) {
	var (
		e       DocumentEvent[T]
		value   []byte
		version string
		isOurs  bool
	)
	err := e.scan(row, &e.ID, &value, &version, &isOurs)
	if err != nil || !isOurs {
		return fetched[DocumentEvent[T]]{end: e.EndLSN}, err
	}
	if value != nil {
		e.Document = &Document[T]{ID: e.ID}
		if e.Document.Version, err = strconv.ParseInt(version, 10, 64); err == nil {
			err = exact{&e.Document.Value}.ScanBytes(value)
		}
	}
	return fetched[DocumentEvent[T]]{e.EndLSN, &e}, err
}

// Next waits for the next change. It acknowledges the earlier ones when it needs another batch.
func (s *ChangeStream[E]) Next(ctx context.Context) (none E, err error) {
	for err == nil {
		if event := s.pop(); event != nil {
			return *event, nil
		}
		if err = s.Acknowledge(ctx); err == nil {
			s.batch, err = querySlot(ctx, s.fetch, s.scan)
		}
	}
	return none, err
}

// Acknowledge removes the transactions from the slot whose changes have all been returned.
func (s *ChangeStream[E]) Acknowledge(ctx context.Context) error {
	if s.unacknowledged == "" {
		return nil
	}
	advance := &statement{client: s.fetch.client, sql: advanceSQL, args: []any{s.slot, s.unacknowledged}, readOnly: true}
	_, err := querySlot(ctx, advance, pgx.RowTo[int32])
	if err == nil {
		s.unacknowledged = ""
	}
	return err
}

// pop also passes the skipped changes after the returned one, which may end its transaction.
func (s *ChangeStream[E]) pop() (event *E) {
	for len(s.batch) > 0 && (event == nil || s.batch[0].event == nil) {
		next := s.batch[0]
		s.batch = s.batch[1:]
		if event == nil {
			event = next.event
		}
		if len(s.batch) == 0 || s.batch[0].end != next.end {
			s.unacknowledged = next.end
		}
	}
	return event
}

// querySlot waits for the slot, which the session of a lost connection can hold for a while.
func querySlot[R any](ctx context.Context, s *statement, scan pgx.RowToFunc[R]) ([]R, error) {
	if ctx.Value(txKey{s.client}) != nil {
		return nil, fmt.Errorf("%w: a change stream cannot be used inside a transaction", ErrInvalid)
	}
	for number, start := 1, time.Now(); ; number++ {
		rows, err := collect(ctx, s, scan)
		if err == nil || !hasState(err, objectInUse) || time.Since(start) > defaultTimeout || !sleep(ctx, backoff(number)) {
			return rows, err
		}
	}
}
