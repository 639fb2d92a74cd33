// Package foreignkey has the two operators of transforms.JoinByForeignKey. [RightOperator] is partitioned by right key. It
// stores the right rows, and sends them to the left keys that subscribe to them. [LeftOperator] is partitioned by left key,
// and joins its rows with those responses.
//
// When a customer moves to another region, the right operator replaces the customer's row and sends it to each of the
// customer's orders. For each, the left operator retracts the old result and emits the new one in one atomic update.
//
// Invariant: the results of a left row are replaced only when its key has the right rows for the row's current foreign key,
// so stale responses are harmless. A type with an exported alias is stored in checkpoints under its unexported name, which
// must not change.
package foreignkey
