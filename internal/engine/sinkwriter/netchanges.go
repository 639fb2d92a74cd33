package sinkwriter

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A netWriter holds the input of a sink until the sink prepares a commit, and then writes the net changes.
type netWriter struct {
	op                  *engine.Op
	buffer              plan.ChangeBuffer
	elements, metas     *coder.Untyped
	appendKey           func(dst []byte, v any) []byte // nil unless the sink takes upserts
	write               func(m *model.Meta, v any)
	key, row, metaBytes []byte
	meta                model.Meta
}

// newNetWriter returns nil if the sink of w must receive each change as it arrives. The elements have the given type.
func newNetWriter(w *shardWriter, spec *WriteSpec, element reflect.Type) *netWriter {
	newBuffer := plan.NetChangesOf(w.op.Node)
	input := w.op.Node.Inputs[0]
	neverCommits := w.shard.Owner == "" && (input.Unbounded || w.op.Config().Stage.EndsWithJob())
	if newBuffer == nil || plan.OnlyInserts(input) || neverCommits {
		return nil
	}
	elements, err := coder.ForType(element)
	if err != nil {
		w.configErr = fmt.Errorf("transforms.NetChanges must encode the elements to compare them: %w; remove the option", err)
		return nil
	}
	metas, _ := coder.ForType(reflect.TypeFor[model.Meta]()) // cannot fail for its field types
	return &netWriter{op: w.op, buffer: newBuffer(), elements: elements, metas: metas, appendKey: spec.UpsertKey()}
}

func (n *netWriter) add(m *model.Meta, v any) {
	if n.op.Failed() {
		return
	}
	n.op.Enter(m, v)
	if err := n.buffered(m, v); err != nil {
		n.op.Fail(m, reflect.ValueOf(v).Elem().Interface(), err)
	}
}

func (n *netWriter) buffered(m *model.Meta, v any) (err error) {
	n.meta = *m
	count := int64(1)
	if m.Pane.Retraction {
		count = -1
	}

	// The prefix keeps an empty key from meaning that there is none.
	if n.appendKey != nil {
		n.key = n.appendKey(append(n.key[:0], 0), v)
	}
	if n.appendKey != nil && m.Pane.Retraction && n.op.InUpdate() { // as in convertToUpserts
		n.meta.Timestamp = max(m.Timestamp, n.op.UpdateTime())
	}

	// Equal values in different windows are different rows.
	if n.row, err = n.elements.Append(n.row[:0], v); err != nil {
		return err
	}
	n.row = binary.AppendVarint(n.row, int64(m.Window.Start))
	n.row = binary.AppendVarint(n.row, int64(m.Window.End))
	if n.metaBytes, err = n.metas.Append(n.metaBytes[:0], &n.meta); err != nil {
		return err
	}
	return n.buffer.Add(n.key, n.row, n.metaBytes, count)
}

// flush writes the net changes to the sink.
func (n *netWriter) flush() error {
	return n.buffer.Flush(func(_, row, meta []byte, count int64) error {
		v := reflect.New(n.elements.Type()).Interface()
		if _, err := n.elements.Decode(row, v); err != nil {
			return err
		}
		if _, err := n.metas.Decode(meta, &n.meta); err != nil {
			return err
		}
		n.meta.Pane.Retraction = count < 0
		for range max(count, -count) {
			n.write(&n.meta, v)
		}
		return n.op.Err()
	})
}
