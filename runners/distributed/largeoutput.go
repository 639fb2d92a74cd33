package distributed

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/millrace/millrace/model/sink"
)

// This file keeps the large output of a bounded job out of Flink's heap. Once a key group's buffer is full, its elements go
// to the sink as they arrive. The sink still commits only at the end of the input.

// An overflowMode is the way in which a bounded job empties a full sink buffer.
type overflowMode string

const (
	// neverOverflow is for a portable runner that may retry a single bundle.
	neverOverflow overflowMode = ""
	// overflowToWriter keeps one writer open until the input ends, so the output has the same files as a small one. No
	// checkpoint has the elements of that writer.
	overflowToWriter overflowMode = "writer"
	// overflowToParts prepares each full buffer, so a checkpoint has its committable.
	overflowToParts overflowMode = "parts"
)

// sinkBufferBytes is the total size of a sink's buffers, which its key groups share equally.
const sinkBufferBytes = 128 << 20

func (j *job) overflowMode() overflowMode {
	switch {
	case !j.isFlink || hasUnboundedSource(j.plan):
		return neverOverflow
	case j.runner.requestsCheckpoints() && j.runner.requestsRetries():
		return overflowToParts
	}
	return overflowToWriter
}

// The notes of a sink's key group. There is one notePart for each prepared part. They are stored in savepoints.
const (
	notePart       = "part"
	noteOpenWriter = "writing"
)

// A boundedShard is the part of a key group's output that a worker keeps between bundles.
type boundedShard struct {
	cacheToken    string
	bufferedBytes int         // appended to the buffer by this worker
	writer        *sinkWriter // nil unless one is open
}

func (s *boundedShard) closeWriter() error {
	if s.writer == nil {
		return nil
	}
	writer := s.writer
	s.writer = nil
	return writer.Close()
}

// Close discards the output of the open writers.
func (s *sinkWriterStep) Close() error {
	var errs []error
	for _, shard := range s.shards {
		errs = append(errs, shard.closeWriter())
	}
	return errors.Join(errs...)
}

// shardOf returns the shard of a key group. A writer is discarded whenever its elements may be sent again.
func (b *sinkWriterBundle) shardOf(g int) (*boundedShard, error) {
	b.mu.Lock()
	shard := cmp.Or(b.shards[g], new(boundedShard))
	delete(b.shards, g)
	b.mu.Unlock()

	b.bundle.OnEnd(func(failed error) {
		if failed == nil {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.shards[g] = shard
		} else if err := shard.closeWriter(); err != nil {
			b.bundle.Logger(b.transformID).Error("failed to close a writer", "error", err)
		}
	})

	token, _ := b.bundle.CacheToken()
	if shard.cacheToken == string(token) {
		return shard, nil
	}
	shard.cacheToken = string(token)
	return shard, shard.closeWriter()
}

// finishBoundedGroup buffers or writes the new elements of a key group in a job that may overflow.
func (b *sinkWriterBundle) finishBoundedGroup(g int, in *keyGroupSinkInput) error {
	shard, err := b.shardOf(g)
	if err != nil {
		return err
	}
	keepsWriter := b.payload.Overflow == overflowToWriter

	if shard.writer == nil {
		shard.bufferedBytes += len(in.blocks)
		mayOverflow := !keepsWriter || shard.cacheToken != ""
		isFull := mayOverflow && shard.bufferedBytes > b.w.sinkBufferBytes/b.w.job.Groups
		if !isFull && !in.inputEnded {
			b.appendToBuffer(g, in.blocks)
			return nil
		}
		if err := b.openShard(g, shard); err != nil {
			return err
		}
		if keepsWriter && !in.inputEnded {
			b.bundle.addNote(b.transformID, g, noteOpenWriter)
		}
	}

	if err := b.writeBlocks(shard.writer, in.blocks); err != nil {
		return err
	}
	if keepsWriter && !in.inputEnded {
		b.reportCounts(shard.writer)
		return nil
	}
	b.bundle.addNote(b.transformID, g, notePart)
	return errors.Join(b.prepare(shard.writer), shard.closeWriter())
}

// openShard opens the writer of a shard's next part, and moves the buffer to it.
func (b *sinkWriterBundle) openShard(g int, shard *boundedShard) error {
	notes, err := b.bundle.readNotes(b.transformID, g)
	if err != nil {
		return err
	}
	if len(notes) > 0 && notes[len(notes)-1] == noteOpenWriter {
		n := b.sinkNode()
		return fmt.Errorf("%v: %s: the restored state lacks the output that the job had written but not committed; run the job again without -restore; "+
			"to make a bounded job with large output restorable, set the engine options checkpointing_interval and %s", n.Site, n.Name, optionRetries)
	}

	shard.writer, err = b.openWriter(g, len(notes) > 0, uint64(len(notes)))
	if err != nil {
		return err
	}
	shard.bufferedBytes = 0
	buffered, err := b.takeBuffer(g)
	if err != nil {
		return err
	}
	return b.writeBlocks(shard.writer, buffered)
}

// sweepFailedAttempts removes what the writers of killed workers and failed tasks have left. All other output must be committed.
func (b *committerBundle) sweepFailedAttempts() {
	sweeper, ok := b.node.Spec.(sink.Sweeper)
	if !ok || b.payload.Overflow == neverOverflow && !b.payload.Spark {
		return
	}
	if _, err := sweeper.Sweep(b.bundle.Context(), b.payload.Owner); err != nil {
		b.bundle.Logger(b.transformID).Warn("failed to remove the uncommitted output of earlier attempts", "sink", b.node.Name, "error", err)
	}
}
