package distributed

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

func appendSplit(b []byte, s source.Split) []byte {
	b = fnapi.AppendBytes(fnapi.AppendBytes(b, []byte(s.ID)), s.Position)
	return binary.AppendVarint(b, s.Size)
}

// decodeSplits decodes a sequence of splits encoded by appendSplit.
func decodeSplits(b []byte) (list []source.Split, err error) {
	for len(b) > 0 {
		var s source.Split
		id, rest, err := fnapi.CutBytes(b)
		if err == nil {
			s.Position, rest, err = fnapi.CutBytes(rest)
		}
		size, n := binary.Varint(rest)
		if err != nil || n <= 0 {
			return nil, errors.New("distributed: corrupt split from the portable runner")
		}
		s.ID, s.Size, b = string(id), size, rest[n:]
		list = append(list, s)
	}
	return list, nil
}

// listSplits returns the splits of a source.
func (w *worker) listSplits(r *bundleContext, stage int) (splits []source.Split, err error) {
	head := w.job.Plan.Stages[stage].Head
	err = engine.CallWithRecover(func() (err error) {
		splits, err = head.Spec.(engine.SourceSpec).Splits(r.Context(), w.job.Groups)
		return err
	})
	if err != nil {
		return nil, &model.SourceError{Transform: head.Name, Site: head.Site, Err: err}
	}
	return splits, nil
}

// A sourceIdentity identifies the source that a piece of state belongs to, in order to detect a savepoint from another
// pipeline. Its inputDescription field describes what the source read when the job was submitted.
type sourceIdentity struct {
	sourceNode       *model.Node
	inputDescription string
}

func (w *worker) sourceIdentityOf(p transformPayload) sourceIdentity {
	return sourceIdentity{w.job.Plan.Stages[p.Stage].Head, p.Input}
}

func (o sourceIdentity) appendPrefix(b []byte) []byte {
	return fnapi.AppendBytes(fnapi.AppendBytes(b, []byte(o.sourceNode.Name)), []byte(o.inputDescription))
}

// checkAndStripPrefix removes the prefix written by appendPrefix. It returns an error if the prefix identifies another source or input.
func (o sourceIdentity) checkAndStripPrefix(b []byte) (rest []byte, err error) {
	name, rest, err := fnapi.CutBytes(b)
	var input []byte
	if err == nil {
		input, rest, err = fnapi.CutBytes(rest)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("distributed: corrupt source state from the portable runner: %w", err)
	case string(name) != o.sourceNode.Name:
		return nil, fmt.Errorf("%w: %v: the savepoint has splits of the source %s, and the program has %s in its place; transforms must keep their names and their order", errRefused, o.sourceNode.Site, name, o.sourceNode.Name)
	case len(input) > 0 && o.inputDescription != "" && o.inputDescription != string(input) && !isRelocatableSource(o.sourceNode):
		return nil, fmt.Errorf("%w: %v: the savepoint was taken while %s read %s, but it now reads %s: use the same input again, or start a new job", errRefused, o.sourceNode.Site, o.sourceNode.Name, input, o.inputDescription)
	}
	return rest, nil
}

// isRelocatableSource reports whether a source's input may be relocated between restarts.
func isRelocatableSource(head *model.Node) bool {
	m, ok := source.As[source.Movable](head.Spec.(engine.SourceSpec).Reads())
	return ok && m.Moves()
}
