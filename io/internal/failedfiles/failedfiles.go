// Package failedfiles connects the option files.FailedFiles to package readall, which depends on package files.
//
// Invariant: an Output belongs to the first transform that receives its option.
package failedfiles

import (
	"errors"

	"github.com/millrace/millrace/model"
)

// Port is the output of the reading transform that has the failed files.
const Port = 1

// An Output refers to the transform whose failed files are collected.
type Output struct {
	// Pipeline is nil until a transform has received the option.
	Pipeline *model.Pipeline
	// Node is nil after a construction error.
	Node *model.Node
}

// A Request is the option that asks a ReadAll to fill To.
type Request struct{ To *Output }

// Refuse implements [model.Request].
func (r Request) Refuse(p *model.Pipeline) error {
	r.Attach(p, nil)
	return errors.New("this transform does not accept files.FailedFiles; pass the option to the ReadAll of a file format")
}

// Attach binds the output to n, unless another transform already has it.
func (r Request) Attach(p *model.Pipeline, n *model.Node) {
	if r.To.Pipeline == nil {
		*r.To = Output{p, n}
	}
}

// Check returns the construction error for a duplicate or reused option.
func Check(requests []Request) error {
	switch {
	case len(requests) > 1:
		return errors.New("more than one FailedFiles option; pass only one")
	case len(requests) == 1 && requests[0].To.Pipeline != nil:
		return errors.New("FailedFiles is already used by another transform; declare one per transform")
	}
	return nil
}
