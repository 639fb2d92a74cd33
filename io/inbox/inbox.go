// Package inbox turns any stream of pushed messages into a replayable source. Use it for a queue that has only
// acknowledgements, and for senders that call the program. The connectors httpio, mqttio and pubsubio are built on it.
//
// [Inbox.Append] writes messages to a durable log, and returns once they are synced. Only then does the caller
// acknowledge them to their sender. The pipeline reads the log, skips messages that it has seen, and trims the
// log after checkpoints. On the direct runner, the log is in the state directory, and checkpoints contain its unread
// messages. On the Kafka runner, the log is a topic. Portable runners such as Flink reject a pipeline with an inbox.
//
// Invariant: the pipeline processes each appended message exactly once. A sender that repeats a message, because it
// got no acknowledgement, causes a duplicate only if the message has no ID. See docs/connectors/inbox.md.
package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
)

// Options configure an inbox.
type Options struct {
	// Name identifies the inbox's storage, and must be unique in the pipeline. It has up to 64 lowercase letters,
	// digits, hyphens and underscores.
	Name string
	// DeduplicateFor is how long a message ID is retained for deduplication. 0 means 10 minutes. However long the gap
	// between two messages is, it ages the IDs by at most a tenth of this period, so that IDs do not expire during
	// downtime. Each ID takes about 100 bytes of memory.
	DeduplicateFor time.Duration
	// SkipReusedIDs treats a message as a retry if an earlier one had the same ID, even if their payloads differ. Set it
	// if senders change a field, such as the time of sending, when they retry.
	SkipReusedIDs bool
	// MaxBytes limits the total size of the messages whose processing is not yet covered by a completed checkpoint. At
	// the limit, Append blocks. The limit should exceed the input that arrives in three checkpoint intervals. 0 means 1
	// GiB. The Kafka runner has no limit.
	MaxBytes int64
}

// A Receiver feeds an inbox. Both functions are optional.
type Receiver struct {
	// Consume receives messages from a queue, appends them to the inbox and then acknowledges them, until ctx is done. It
	// runs in the one process that reads the inbox. If Consume returns before ctx is done, the job fails and restarts. If
	// the inbox has never received a message, the job does not restart, because the configuration is probably wrong.
	Consume func(ctx context.Context, in *Inbox) error
	// Listen starts accepting messages in the background, and returns a function that stops accepting them. It is called in
	// every process of the job.
	Listen func(ctx context.Context, in *Inbox) (stop func(), err error)
	// Duplicates, if set, explains why redelivered messages cannot be deduplicated, for example because they have no IDs.
	// The job then reports its processing guarantee as at least once.
	Duplicates string
	// RejectReusedIDs makes an append fail with [ErrReusedID] if this process remembers an ID with other payloads.
	RejectReusedIDs bool
	// MaxAhead is the default of source.Watermarks.MaxAhead if the event time is a Time that senders choose.
	MaxAhead time.Duration
	// Err is an error in the receiver's configuration, to be reported when the pipeline is built.
	Err error
}

// An Inbox is an unbounded source with one split, for [message.Read]. A message's timestamp is its Time. An Inbox
// belongs to one running job at a time, and is safe for concurrent use.
type Inbox struct {
	opts     Options
	receiver Receiver
	endpoint outage.Endpoint             // the broker that receiver.Consume reads
	attached atomic.Pointer[attachedLog] // nil while no job is running
	now      func() time.Time
	// lastActiveNanos is when Consume started or connected, or an append last ended, in Unix nanoseconds.
	lastActiveNanos  atomic.Int64
	activeAppends    atomic.Int64
	isDisconnected   atomic.Bool                    // the connector knows that it cannot receive messages
	reusedIDs        atomic.Pointer[metric.Counter] // nil unless message.Read has declared it
	lastRefusedNanos atomic.Int64                   // when a sender was last told to retry
	parseScripted    recordParser
}

type attachedLog struct {
	msglog.Log
	acceptsMessages bool
	scannedOffset   atomic.Int64 // readers have added the IDs before this offset to knownIDs
	mu              sync.Mutex
	knownIDs        recentIDs // with RejectReusedIDs, the IDs that this process has appended or found in the log at its start
}

func (l *attachedLog) remember(e *msglog.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.knownIDs.add(e)
}

func (l *attachedLog) isReused(entryID string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.knownIDs.isReused(splitEntryID(entryID))
}

func (in *Inbox) countReusedID() {
	if c := in.reusedIDs.Load(); c != nil {
		c.Inc()
	}
}

// New returns an inbox. It does no I/O.
func New(opts Options, r Receiver) *Inbox {
	opts.DeduplicateFor, opts.MaxBytes = cmp.Or(opts.DeduplicateFor, 10*time.Minute), cmp.Or(opts.MaxBytes, 1<<30)
	return &Inbox{opts: opts, receiver: r, now: time.Now, parseScripted: parseOneMessage}
}

var validNamePattern = regexp.MustCompile(`^[a-z0-9_-]{1,64}$`)

// Validate implements [source.Validator].
func (in *Inbox) Validate() error {
	switch o := in.opts; {
	case in.receiver.Err != nil:
		return in.receiver.Err
	case !validNamePattern.MatchString(o.Name):
		return fmt.Errorf("inbox: Name is %q; it must have 1 to 64 lowercase letters, digits, hyphens and underscores", o.Name)
	case o.DeduplicateFor < 0 || o.MaxBytes < 0:
		return fmt.Errorf("inbox: DeduplicateFor is %v and MaxBytes is %d; neither may be negative", o.DeduplicateFor, o.MaxBytes)
	}
	return nil
}

// If [Inbox.TryAppend] returns one of these errors, it has stored none of the messages.
var (
	// ErrFull reports that the inbox has reached [Options.MaxBytes].
	ErrFull = msglog.ErrFull
	// ErrUnavailable reports that the job is not running, or is about to stop.
	ErrUnavailable = msglog.ErrUnavailable
	// ErrTooLarge reports a message above the Kafka runner's limit of 8 MiB. Append returns it too.
	ErrTooLarge = msglog.ErrTooLarge
	// ErrReusedID reports an ID that was used for other payloads; see [Receiver.RejectReusedIDs]. Append returns it too.
	ErrReusedID = errors.New("the ID was already used for different content; use a new ID")
)

// Append stores messages durably, and does not retain them. It waits while the inbox is full or unavailable, until
// ctx is done. Concurrent calls share syncs; a single caller should pass many messages at once.
//
// The pipeline skips a message if an earlier one had the same non-empty ID and payload. A zero Time means the current
// time. After an error, some of the messages may have been stored, and none may be acknowledged.
func (in *Inbox) Append(ctx context.Context, messages ...message.Message) error {
	for {
		err := in.TryAppend(ctx, "", messages)
		if !errors.Is(err, ErrFull) && !errors.Is(err, ErrUnavailable) {
			return err
		}
		if !ctxtime.Sleep(ctx, 20*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// TryAppend is like [Inbox.Append], but returns [ErrFull] or [ErrUnavailable] instead of waiting. If batchID is not
// empty, deduplication uses batchID instead of the IDs of the individual messages, which saves memory. A retry with the
// same batchID must contain the same messages.
func (in *Inbox) TryAppend(ctx context.Context, batchID string, messages []message.Message) error {
	log := in.attached.Load()
	if log == nil || !log.acceptsMessages {
		return ErrUnavailable
	}
	if len(messages) == 0 {
		return nil
	}
	arrived := in.now()
	in.activeAppends.Add(1)
	defer func() {
		in.markActive()
		in.activeAppends.Add(-1)
	}()
	entries := entriesOf(batchID, messages, model.TimestampOf(arrived))
	for i := range entries {
		if in.receiver.RejectReusedIDs && log.isReused(entries[i].ID) {
			in.countReusedID()
			return ErrReusedID
		}
	}
	if err := log.Append(ctx, entries); err != nil {
		runnerFacade{in}.Refused()
		return err
	}
	for i := 0; in.receiver.RejectReusedIDs && i < len(entries); i++ {
		log.remember(&entries[i])
	}
	return nil
}

// entriesOf divides messages that arrive together into log entries.
func entriesOf(batchID string, messages []message.Message, now model.Timestamp) (entries []msglog.Entry) {
	var batchPrefix string
	if batchID != "" {
		batchPrefix = batchIDPrefix(messages)
	}
	for len(messages) > 0 {
		e, n := msglog.Entry{Time: now}, 1
		if id := messages[0].ID; batchID == "" && id != "" {
			e.ID = checksumPrefix(messages[:1]) + "m" + id
		} else {
			n = countMessagesFittingLogEntry(messages, batchID != "")
			if batchID != "" {
				e.ID = batchPrefix + strconv.Itoa(len(entries)) + "/" + batchID
			}
		}
		e.Data = encodeMessages(messages[:n])
		entries, messages = append(entries, e), messages[n:]
	}
	return entries
}

// targetEntryBytes is the size up to which messages share a log entry. It keeps a large batch within Kafka's record limit.
const targetEntryBytes = 1 << 20

// countMessagesFittingLogEntry returns how many leading messages fit into one log entry. Attributes that all
// messages share do not count: they are stored once, and a retry with other headers must be divided in the same way.
func countMessagesFittingLogEntry(messages []message.Message, withIDs bool) (n int) {
	for size := 0; n < len(messages) && (withIDs || messages[n].ID == ""); n++ {
		m := &messages[n]
		size += messageBytes(m)
		if n > 0 && !maps.Equal(m.Attributes, messages[n-1].Attributes) {
			size += attributeBytes(m)
		}
		if size > targetEntryBytes && n > 0 {
			break
		}
	}
	return n
}
