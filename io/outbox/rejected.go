package outbox

import (
	"context"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// This file isolates the elements that a receiver rejects; see package rejection.

// deliverAccepted delivers a batch, and quarantines the elements that the receiver rejects.
func (o *outbox[T]) deliverAccepted(ctx context.Context, key string, batch []T) error {
	if len(batch) == 1 {
		return o.deliverSingly(ctx, batch, func(int) string { return key })
	}

	// The receiver may have seen the batch's key, and expects the same elements with it.
	keyOf := func(i int) string { return key + "." + strconv.Itoa(i) }
	q := rejection.QuarantineOf(ctx)
	if holdsAny(q, len(batch), keyOf) {
		return o.deliverSingly(ctx, batch, keyOf)
	}
	err := o.callDeliver(ctx, key, batch)
	if !isRejection(ctx, err) {
		return err
	}
	if q.Scope == rejection.NoRows { // finding the element would deliver the others
		return fmt.Errorf("the destination rejects a row of a batch of %d: %w; %s", len(batch), err, q.Remedy())
	}
	ctxlog.FromContext(ctx).Info("delivering the elements of a rejected batch singly, under new keys; if the job is killed meanwhile, they can be duplicated", "key", key)
	return o.deliverSingly(ctx, batch, keyOf)
}

func holdsAny(q rejection.Quarantine, elements int, keyOf func(int) string) bool {
	if q.IsEmpty() {
		return false
	}
	for i := range elements {
		if q.Holds(keyOf(i)) {
			return true
		}
	}
	return false
}

// deliverSingly delivers each element on its own. A rejected element is quarantined before the next one is delivered.
func (o *outbox[T]) deliverSingly(ctx context.Context, elements []T, keyOf func(int) string) error {
	q := rejection.QuarantineOf(ctx)
	for i := range elements {
		key := keyOf(i)
		if q.Holds(key) {
			continue
		}
		err := o.callDeliver(ctx, key, elements[i:i+1:i+1])
		if isRejection(ctx, err) {
			row := rejection.Row{ID: key, Reason: err, Effect: rejection.Missing}
			if o.batching != nil && o.batching.LastPerKey != nil {
				row.Effect = rejection.Stale
			}
			row.SetElement(elements[i])
			err = q.Add(row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *outbox[T]) callDeliver(ctx context.Context, key string, batch []T) error {
	return commitbuffer.CallWithRecover("the deliver function", func() error { return o.deliver(ctx, key, batch) })
}

func isRejection(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && rejection.IsMarked(err)
}
