package sqlio

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// maxSharingTime is how long rows may share a key without a warning.
const maxSharingTime = time.Minute

// mirrorKeys computes the keys of a Mirror's rows, and warns about the keys that stay shared.
//
// It counts the rows of recent keys in memory, because windows release their state while their rows stay in the
// database. A count may be too low, since an older row is counted only when an update reveals it.
type mirrorKeys struct {
	// origin is the prefix of messages, and keySetting is the setting that they advise to change.
	origin, keySetting string

	table   string
	site    model.Site
	reader  upsertBatch // only reads keys
	prefix  []byte      // identifies the key columns, so that rows stored under other columns are never restored
	isKVKey bool        // the key is the Key field of a model.KV, or rows are not restored by their database key

	mu            sync.Mutex
	resumable     string               // the Owner of a writer that may continue the counts, or ""
	recent, older map[string]int       // the number of rows by key; each has at most maxChunkRows keys
	sharedSince   map[string]time.Time // the keys with several rows that have not been reported
	found         int                  // the number of keys that stayed shared
}

// appendKey appends the key of *row in the form that checkpoints store.
func (k *mirrorKeys) appendKey(dst []byte, row any) ([]byte, error) {
	key, err := k.reader.keyOf(row)
	if err != nil {
		err = fmt.Errorf("sqlio.Mirror: %s: %w", k.table, err)
	}
	return append(append(dst, k.prefix...), key...), err
}

// open starts a writer. The counts carry over only from a writer that prepared all its rows, which are therefore not
// written again. Some runners open a writer for each batch.
func (k *mirrorKeys) open(shard sink.Shard) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !shard.Resumed || shard.Owner == "" || shard.Owner != k.resumable {
		k.recent, k.older, k.sharedSince = map[string]int{}, nil, map[string]time.Time{}
	}
	k.resumable = ""
}

// count applies a change, given pointers to its rows. An update does not change the key.
func (k *mirrorKeys) count(kind transforms.ChangeKind, old, now any) {
	if kind == transforms.Delete {
		now = old
	}
	key := k.reader.keyOrEmpty(now)
	if key == "" { // the commit reports an invalid key
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	n, ok := k.recent[key]
	if !ok {
		if n = k.older[key]; len(k.recent) >= maxChunkRows {
			k.recent, k.older = map[string]int{}, k.recent
		}
	}
	switch kind {
	case transforms.Insert:
		n++
	case transforms.Update:
		n = max(n, 1)
	default:
		n = max(n-1, 0)
	}
	if k.recent[key] = n; n < 2 {
		delete(k.sharedSince, key)
	} else if kind == transforms.Insert && k.sharedSince[key].IsZero() && len(k.sharedSince) < maxChunkRows {
		k.sharedSince[key] = time.Now()
	}
}

// warn reports the keys that have been shared for at least the given time. It logs again when their number has doubled.
func (k *mirrorKeys) warn(ctx context.Context, after time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	example := ""
	for key, since := range k.sharedSince {
		if time.Since(since) >= after {
			example, k.found = max(example, key), k.found+1
			delete(k.sharedSince, key)
		}
	}
	if example != "" {
		warncode.KeyCollision.Report(ctx, k.table, "shared").Warn(k.origin+": several rows have the same key, and the table holds only one of them",
			"table", k.table, "key", strings.TrimSuffix(example, ","), "times", k.found, "at", k.site.String(),
			"to do", "unless the key is passing from one row to another, add the columns that distinguish the rows, such as the start of their window, to "+k.keySetting+" and to the table's primary key; "+mirror.DeterminismAdvice)
	}
}

// keepFor lets the next writer of the given owner continue the counts.
func (k *mirrorKeys) keepFor(owner string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.resumable = owner
}

// A mirrorWriter is a writer that reports shared keys.
type mirrorWriter struct {
	*writer
	ctx      context.Context // for its logger
	shard    sink.Shard
	prepares int
}

// Write implements [commitbuffer.UntypedWriter].
func (w *mirrorWriter) Write(ctx context.Context, v any, m *model.Meta) error {
	w.sink.watch(v)
	return w.writer.Write(ctx, v, m)
}

// Prepare implements [commitbuffer.UntypedWriter].
func (w *mirrorWriter) Prepare(ctx context.Context) ([]byte, error) {
	w.prepares++
	w.sink.mirror.warn(w.ctx, maxSharingTime)
	return w.writer.Prepare(ctx)
}

// Close implements [commitbuffer.UntypedWriter]. A writer that prepared only once may be that of a single batch, whose end is not the
// end of the job.
func (w *mirrorWriter) Close() error {
	if w.Bytes == 0 && w.prepares == 1 {
		w.sink.mirror.keepFor(w.shard.Owner)
	}
	if w.Bytes == 0 && (w.prepares > 1 || !w.shard.Resumed) {
		w.sink.mirror.warn(w.ctx, 0)
	}
	return w.writer.Close()
}
