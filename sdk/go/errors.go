package phantomdb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// ErrDeadlineExceeded means that the transaction has not committed, and never will. It comes with the last attempt's error.
	ErrDeadlineExceeded = errors.New("phantomdb: the transaction did not commit before its deadline")
	// ErrTransactionAborted means that the function returned nil after one of its statements had failed.
	ErrTransactionAborted = errors.New("phantomdb: the transaction was rolled back, because its function ignored a failed statement")
	// ErrVersionConflict means that the document was updated or deleted since it was read.
	ErrVersionConflict = errors.New("phantomdb: the document does not have the expected version")
	// ErrInvalid is wrapped by the error for a name, filter, update or limit that a [Collection] refuses to send.
	ErrInvalid = errors.New("phantomdb: invalid argument")
)

// OutcomeUnknownError means that the transaction may have committed. Pass Key to [Client.Resolve] within 23 hours to find out.
type OutcomeUnknownError struct {
	// Key is that of the commit mark. It is empty with [TxOptions.NoResolve].
	Key string
	// Cause is not unwrapped: a caller that retries on a context's or a connection's error must not match it.
	Cause error
}

func (e *OutcomeUnknownError) Error() string {
	return fmt.Sprintf("phantomdb: the outcome of the commit with the key %q is unknown: %v", e.Key, e.Cause)
}

// redact replaces pgx's error for a connection string, which can quote a badly escaped password.
func redact(err error) error {
	if file := new(fs.PathError); errors.As(err, &file) {
		return fmt.Errorf("phantomdb: a file in the connection string: %w", file)
	}
	return errors.New("phantomdb: the connection string is invalid")
}

// sqlState is empty for an error that is not the server's.
func sqlState(err error) string {
	if server := new(pgconn.PgError); errors.As(err, &server) {
		return server.Code
	}
	return ""
}

// hasState also searches joined errors, of which the first may be a mere consequence of another.
func hasState(err error, states ...string) bool {
	if slices.Contains(states, sqlState(err)) {
		return true
	}
	var joined interface{ Unwrap() []error }
	return errors.As(err, &joined) && slices.ContainsFunc(joined.Unwrap(), func(err error) bool { return hasState(err, states...) })
}

func isConflict(err error) bool {
	return hasState(err, "40001", "40P01")
}

// isLoss reports that the statement's completion is unknown; or that the server has ended the session, or its link to another
// node has failed.
func isLoss(err error) bool {
	return hasState(err, "40003", "57P01", "57P02", "57P03", "57P05", "08000", "08003", "08006")
}

func isNetworkError(err error) bool {
	var network net.Error
	var unsent interface{ SafeToRetry() bool }
	return errors.As(err, &network) || errors.As(err, &unsent) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
