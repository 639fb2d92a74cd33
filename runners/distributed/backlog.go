package distributed

import "github.com/millrace/millrace/internal/runner/fnapi"

// commitOversizedBacklog commits the restored committables during the job's first bundle if their total size exceeds
// maxPendingBytes. If a commit fails, the bundle fails, so that no more committables are added.
func (b *committerBundle) commitOversizedBacklog(bag fnapi.Bag) error {
	token, _ := b.bundle.CacheToken()
	b.mu.Lock()
	known := string(token) == b.cacheToken
	b.mu.Unlock()
	if known || !b.payload.Flink || !b.w.unbounded {
		return nil
	}
	entries, list, err := b.readCommittables(bag)
	if err != nil {
		return err
	}
	if totalBytes(entries) > b.w.maxPendingBytes {
		b.finalizeMu.Lock() // the worker may still be committing output of an earlier job
		defer b.finalizeMu.Unlock()
		for totalBytes(entries) > b.w.maxPendingBytes/2 {
			n := nextCommitBatchLen(entries, b.w.maxPendingBytes/32)
			if err := b.commit(list[:n:n], hasMissingOutputPrefix(entries[0])); err != nil {
				b.bundle.Logger(b.transformID).Error("commit failed; the job cannot continue until it succeeds, because too much output is pending", "error", err)
				return err
			}
			entries, list = entries[n:], list[n:]
		}
		b.bundle.Clear(bag)
		b.appendCommittables(bag, entries)
	}
	b.bundle.OnEnd(func(failed error) {
		if failed == nil {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.cacheToken = string(token)
		}
	})
	return nil
}

// nextCommitBatchLen returns how many committables from the front of entries to commit together, at least 1. The batch
// is limited to the given number of bytes, and does not mix committables with and without missingOutputPrefix.
func nextCommitBatchLen(entries [][]byte, bytes int) (n int) {
	for n = 1; n < len(entries) && hasMissingOutputPrefix(entries[n]) == hasMissingOutputPrefix(entries[0]); n++ {
		if bytes -= len(entries[n]); bytes < 0 {
			break
		}
	}
	return n
}

// totalBytes returns the total size of entries in bytes.
func totalBytes(entries [][]byte) (bytes int) {
	for _, e := range entries {
		bytes += len(e)
	}
	return bytes
}
