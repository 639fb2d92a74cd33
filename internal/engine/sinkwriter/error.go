package sinkwriter

import (
	"fmt"

	"github.com/millrace/millrace/model"
)

// An Error is the failure of a call to a sink, other than the write of an element. It lets a runner identify the sink.
type Error struct {
	Sink *model.Node
	Err  error
}

// Errorf returns an [Error] of sink n.
func Errorf(n *model.Node, format string, args ...any) error {
	return &Error{Sink: n, Err: fmt.Errorf(format, args...)}
}

func (e *Error) Error() string { return fmt.Sprintf("%v: %s: %v", e.Sink.Site, e.Sink.Name, e.Err) }

func (e *Error) Unwrap() error { return e.Err }
