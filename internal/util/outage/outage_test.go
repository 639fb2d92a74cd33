package outage

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

type sqlError string

func (e sqlError) Error() string    { return string(e) }
func (e sqlError) SQLState() string { return string(e) }

var errRefused = &net.OpError{Op: "dial", Err: errors.New("connection refused")}

func TestOnlyKnownErrorsAreOutages(t *testing.T) {
	for want, list := range map[bool][]error{
		true: {fmt.Errorf("writing: %w", errRefused), sqlError("57P03"), sqlError("08006"), driver.ErrBadConn, MarkIf(true, io.EOF)},
		false: {
			nil, io.ErrUnexpectedEOF, syscall.ENOSPC, context.Canceled, Exclude(context.DeadlineExceeded), sqlError("42P01"),
			errors.Join(errRefused, sqlError("28P01")), &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")},
			&net.OpError{Op: "dial", Err: &net.AddrError{Err: "missing port"}},
		},
	} {
		for _, err := range list {
			if Is(err) != want {
				t.Errorf("Is(%v) = %v", err, !want)
			}
		}
	}
}

func TestAnOutageIsListedWhileItsRetriesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Registry
		for i, step := range []struct {
			after  time.Duration
			result error
			listed int
		}{
			{0, errRefused, 0}, {time.Minute, errRefused, 1}, {0, context.Canceled, 1}, {0, nil, 0},
			{0, errRefused, 0}, {time.Minute, errRefused, 1}, {time.Hour, context.Canceled, 0},
		} {
			time.Sleep(step.after)
			r.Observe("orders", step.result)
			if got := r.List(); len(got) != step.listed {
				t.Errorf("step %d: %v", i, got)
			}
		}
	})
}
