package engine

import (
	"errors"
	"reflect"

	"github.com/millrace/millrace/model"
)

// This file quarantines the elements that a sink's writer rejects before it has written any part of them. The writer stays
// usable, so the job needs no restart. A later retraction reaches the writer like any other.

// A RejectionError is the error of a writer's Write for an element that its destination cannot accept.
type RejectionError struct {
	Reason error
	// Effect describes how the destination differs from the result without the element.
	Effect string
}

func (e *RejectionError) Error() string { return e.Reason.Error() }

func (e *RejectionError) Unwrap() error { return e.Reason }

// A RejectionDescriber returns the Note of a [QuarantinedElement] that a sink has rejected. The element is addressable.
type RejectionDescriber func(sink *model.Node, element reflect.Value, rejection *RejectionError) any

// QuarantineIfRejected quarantines *v if err is a [RejectionError] and the runner records such elements. Otherwise it
// returns false, and the caller must fail.
func QuarantineIfRejected(sink *Op, m *model.Meta, v any, err error) bool {
	describe := sink.task.cfg.DescribeRejection
	rejection, isRejected := errors.AsType[*RejectionError](err)
	if !isRejected || describe == nil {
		return false
	}
	sink.Quarantine(m, "", describe(sink.Node, reflect.ValueOf(v).Elem(), rejection))
	return true
}
