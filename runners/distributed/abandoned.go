package distributed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/sinkcontract/abandoned"
	"github.com/millrace/millrace/model"
)

// This file aborts the output that a failed attempt has written after its last checkpoint, such as open Kafka transactions.
//
// Flink starts writers and committers independently, so there is no moment for a sweep. Instead, each key group lists its
// uncommitted output before its first write, and sends the list to the committer. The committer aborts the entries that are
// not in its state. This is safe at any time, because a key group's committables reach the committer before its list.

// listedPrefix marks a committable that a writer has listed instead of prepared. It is longer than any varint, so no other
// committable starts with it.
var listedPrefix = bytes.Repeat([]byte{0xfe}, 10)

// abandonedSinkOf returns the sink of n if the job must abort its abandoned output, or else nil.
func (p transformPayload) abandonedSinkOf(n *model.Node) abandoned.Sink {
	spec, ok := n.Spec.(interface{ Writes() any })
	if !ok || !p.HasRecords {
		return nil
	}
	s, _ := spec.Writes().(abandoned.Sink)
	return s
}

// An ownerRecord keeps the sink.Shard.Owner of a key group across submissions, so that a restored job finds the output
// of its predecessors. Its JSON encoding is a stored format.
type ownerRecord struct {
	// Writer is a digest of the job's name and the sink's destination.
	Writer string `json:"writer"`
	Owner  string `json:"owner"`
}

func (r ownerRecord) encode() []byte {
	text, _ := json.Marshal(r) // strings always have an encoding
	return text
}

// ownerOf returns the owner of a key group's output.
func (b *sinkWriterBundle) ownerOf(g int) (string, error) {
	if b.payload.abandonedSinkOf(b.sinkNode()) == nil {
		return b.payload.Owner, nil
	}
	data, err := b.bundle.Get(b.bundle.recordBag(b.transformID, g)).Bytes()
	if err != nil {
		return "", err
	}
	var saved ownerRecord
	if len(data) > 0 {
		text, _, _ := fnapi.CutBytes(data) // Unmarshal reports a truncated record
		if err := json.Unmarshal(text, &saved); err != nil {
			return "", fmt.Errorf("distributed: corrupt sink state from the portable runner: %w", err)
		}
	}
	writer := digestOf(fmt.Sprintln(b.payload.Job, engine.Describe(b.sinkNode())))
	if saved.Writer == writer {
		return saved.Owner, nil
	}

	// A job with another name or destination may run beside the job whose savepoint it has restored.
	saved = ownerRecord{Writer: writer, Owner: digestOf(b.payload.Owner + writer)}
	b.bundle.replaceRecord(b.transformID, g, saved.encode())
	return saved.Owner, nil
}

// listUncommitted sends the committer the uncommitted output of the bundle's key groups that have not run since Flink last
// started the job.
func (b *sinkWriterBundle) listUncommitted() error {
	n := b.sinkNode()
	s := b.payload.abandonedSinkOf(n)
	if s == nil {
		return nil
	}
	token, _ := b.bundle.CacheToken()
	groupsByOwner := map[string][]int{}
	for _, g := range sortedKeys(b.inputsByKeyGroup) {
		if listedWith, ok := b.listedWith.Load(g); ok && listedWith == string(token) {
			continue
		}
		owner, err := b.ownerOf(g)
		if err != nil {
			return err
		}
		groupsByOwner[owner] = append(groupsByOwner[owner], g)
		b.bundle.OnEnd(func(failed error) {
			if failed == nil {
				b.listedWith.Store(g, string(token))
			}
		})
	}

	for _, owner := range sortedKeys(groupsByOwner) {
		listed, err := s.ListUncommitted(b.bundle.Context(), owner)
		if err != nil {
			return fmt.Errorf("%v: %s: looking for the output of failed attempts: %w", n.Site, n.Name, err)
		}
		for _, c := range listed {
			if !slices.Contains(groupsByOwner[owner], c.Shard.Index) { // its key group may already be writing
				continue
			}
			if err := b.bundle.send(b.outs.soleCollection(), 0, appendCommittable(slices.Clone(listedPrefix), c)); err != nil {
				return err
			}
		}
	}
	return nil
}

// abortAbandoned aborts the listed output that is not in the bag, which must include the bundle's new committables.
func (b *committerBundle) abortAbandoned(bag fnapi.Bag) error {
	if len(b.listed) == 0 {
		return nil
	}
	_, prepared, err := b.readCommittables(bag)
	if err != nil {
		return err
	}
	if err := b.payload.abandonedSinkOf(b.node).AbortExcept(b.bundle.Context(), b.listed, prepared); err != nil {
		return fmt.Errorf("%v: %s: aborting the output of failed attempts: %w", b.node.Site, b.node.Name, err)
	}
	return nil
}

// receiveListed stores a committable that follows listedPrefix.
func (b *committerBundle) receiveListed(data []byte) error {
	c, _, err := decodeCommittable(bytes.Clone(data)) // data is valid only during the call
	b.listed = append(b.listed, c)
	return err
}
