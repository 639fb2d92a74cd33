package filesource

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/readahead"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Reading standard input blocks, which a reader must not, so a goroutine runs the decoder and queues the elements.
// The source's description and its position both identify the process. A checkpoint of another process is therefore
// refused, even if that job had finished and has no split left.

const (
	stdinName = "standard input"
	// stdinQueueLen is the number of elements that are decoded ahead of the reader.
	stdinQueueLen = 512
	// stdinSlots is the number of elements in memory: those in the queue, one that waits to enter it, and one that is
	// being emitted.
	stdinSlots = stdinQueueLen + 2
	// stdinWait is how long a Read waits for the decoder, so that a busy pipe is not mistaken for an idle one.
	stdinWait = 5 * time.Millisecond
)

var (
	stdinDescription = sync.OnceValue(func() string {
		return fmt.Sprintf("%s of process %d at %s", stdinName, os.Getpid(), formatNanos(time.Now().UnixNano()))
	})
	// claimedStdin is the value of os.Stdin that a reader has opened.
	claimedStdin atomic.Pointer[os.File]

	errStdinConsumed = changedErrorf("standard input can be read only once, by one source in one process, so the job cannot restart or resume; " +
		"start it with a new state directory, or read a file, with Follow if it grows")
)

func (s *Files) readsStdin() bool { return s.Pattern == "-" }

func stdinSplit() source.Split {
	return source.Split{ID: stdinName, Position: []byte(stdinDescription())}
}

func (s *Files) validateStdin() error {
	switch {
	case !s.readsStdin():
	case s.Options.Rows:
		return errors.New(`the pattern "-" is standard input, but this format needs random access; write the input to a file`)
	case s.Options.Follow != nil:
		return errors.New(`the pattern "-" is standard input, which is always read as it arrives; remove ` + s.language().Pick("Follow", "follow"))
	}
	return nil
}

// Forgets implements [source.Forgetful].
func (s *Files) Forgets() string {
	if s.readsStdin() {
		return "it reads " + stdinName
	}
	return ""
}

// openStdin waits for the first line of stdin, and returns an Input of all its content. The Input's File holds only the
// data that has arrived by then, from which formats detect their encoding and layout.
func (s *Files) openStdin(ctx context.Context, stdin io.Reader) (*Input, error) {
	head, lineEnds, blank := make([]byte, 0, sniffBytes), "\n", ""
	if s.Options.Text.LineEnd == charset.CR {
		lineEnds = "\r\n"
	}
	if s.Format != "" { // blank lines do not show a layout
		blank = "\ufeff \t\r\n"
	}
	for len(head) < cap(head) && !bytes.ContainsAny(bytes.TrimLeft(head, blank), lineEnds) {
		n, err := stdin.Read(head[len(head):cap(head)])
		if head = head[:len(head)+n]; err == io.EOF {
			stdin = bytes.NewReader(nil) // a terminal would wait for more
			break
		} else if err != nil {
			return nil, err
		}
	}
	file, err := s.stdinFile(head)
	if err != nil {
		return nil, err
	}
	if s.ChecksStdin {
		if err := s.Check(ctx, []File{file}); err != nil {
			return nil, err
		}
	}
	in, err := s.openInputAt(ctx, file.wholeFilePosition())
	if err != nil {
		return nil, err
	}
	in.seek(in.Offset()) // empties the buffer, so that ReadAhead returns the head instead of waiting for more
	in.in, in.splitEnd, in.remainingLineLength = io.MultiReader(in.stream, stdin), math.MaxInt64, nil
	in.compactBuffer(bufferBytes)
	return in, nil
}

// stdinFile returns the first bytes of standard input as a file.
func (s *Files) stdinFile(head []byte) (File, error) {
	h := stdinHead{Reader: bytes.NewReader(head), modified: time.Now().UnixNano()}
	file, err := identityOfHandle(h, s.Options.Compression)
	if file.from = h; err == nil && file.Format != compression.None {
		err = fmt.Errorf("%s is %v data; decompress it in the pipe, for example with zcat or zstdcat", stdinName, file.Format)
	}
	return file, err
}

// A stdinHead presents the first bytes of standard input as a [Handle], and as the store that holds it.
type stdinHead struct {
	*bytes.Reader
	diskStore // for the methods that list files, which are never called
	modified  int64
}

func (h stdinHead) open(string) (Handle, error) { return h, nil }
func (h stdinHead) Info() (Info, error)         { return Info{Size: h.Size(), Modified: h.modified}, nil }
func (stdinHead) Name() string                  { return stdinName }
func (stdinHead) Close() error                  { return nil }

// openStdinReader starts a stdinReader and passes it the type-dependent operations as closures.
//
//go:noinline
func openStdinReader[T any](ctx context.Context, s *Source[T], split source.Split) (source.Reader[T], error) {
	core := new(stdinReader)
	r := &liveReader[T]{liveFacade: liveFacade{core}}
	slots := make([]T, stdinSlots)
	var decode Decoder[T]
	store := func(v *T, _ model.Timestamp) {
		slots[core.nextSlot] = *v
		core.enqueue()
	}
	core.begin = func(ctx context.Context, in *Input) (err error) {
		decode, _, err = s.decoders(ctx, in)
		return err
	}
	core.decodeNext = func() error { return decode(1, store) }
	core.emit = func(slot int) {
		r.emit(&slots[slot], model.NoTimestamp)
		clear(slots[slot : slot+1]) // the budget no longer counts the element's memory
	}
	if err := core.start(ctx, s.Files, split); err != nil {
		return nil, err
	}
	return r, nil
}

// A stdinReader is the non-generic core of the reader of standard input. The elements wait in a typed ring of
// stdinSlots slots, and the queue holds their indexes.
type stdinReader struct {
	begin      func(context.Context, *Input) error // opens the decoder
	decodeNext func() error                        // stores an element in nextSlot, and calls enqueue
	emit       func(slot int)

	queue        chan stdinElement // closed after err is set
	err          error             // io.EOF at the end of the input
	decodedBytes atomic.Int64
	budget       *readahead.Budget // of the queue
	ctx          context.Context   // done when the reader is closed
	cancel       context.CancelFunc

	// Only the decoding goroutine uses these fields.
	in           *Input
	nextSlot     int
	queuedOffset int64 // the end of the last queued element
}

// A stdinElement is the slot of a decoded element and the size of its input.
type stdinElement struct{ slot, bytes int }

// start claims standard input and starts the decoding goroutine.
func (r *stdinReader) start(ctx context.Context, s *Files, split source.Split) error {
	stdin := os.Stdin
	if string(split.Position) != stdinDescription() || claimedStdin.Swap(stdin) == stdin {
		return fmt.Errorf("%s: %w", s.Name, errStdinConsumed)
	}
	r.queue = make(chan stdinElement, stdinQueueLen)
	r.budget = readahead.NewBudget()
	r.ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(r.queue)
		r.err = r.decodeAll(r.ctx, s, withSample(stdin))
	}()
	return nil
}

// enqueue queues the element in nextSlot, unless the reader is closed while it waits for room.
func (r *stdinReader) enqueue() {
	e := stdinElement{slot: r.nextSlot, bytes: int(r.in.Offset() - r.queuedOffset)}
	r.queuedOffset = r.in.Offset()
	if !r.budget.Acquire(r.ctx, e.bytes) {
		return
	}
	select {
	case r.queue <- e:
		r.nextSlot = (r.nextSlot + 1) % stdinSlots
	case <-r.ctx.Done():
	}
}

// decodeAll decodes stdin until it ends, which it reports as io.EOF, or until the reader is closed.
func (r *stdinReader) decodeAll(ctx context.Context, s *Files, stdin io.Reader) (err error) {
	defer func() {
		if p := recover(); p != nil { // a field's unmarshaling method is user code
			err = fmt.Errorf("panic: %v", p)
		}
		if err != io.EOF {
			err = fmt.Errorf("%s: %w", s.Name, err)
		}
	}()
	in, err := s.openStdin(ctx, stdin)
	if err != nil {
		return err
	}
	r.in = in
	r.queuedOffset = in.Offset()
	err = r.begin(ctx, in)
	for err == nil && ctx.Err() == nil {
		err = r.decodeNext()
		r.decodedBytes.Store(in.Offset())
	}
	if _, long := errors.AsType[*TooLongError](err); long {
		return fmt.Errorf("%s: the line at byte %d: %w", stdinName, in.Start(), err)
	}
	return cmp.Or(err, ctx.Err())
}

func (r *stdinReader) read(_ context.Context, max int) (source.Status, error) {
	for n := range max {
		var e stdinElement
		open := true
		select {
		case e, open = <-r.queue:
		default:
			if n > 0 {
				return source.Status{}, nil
			}
			select {
			case e, open = <-r.queue:
			case <-time.After(stdinWait):
				return source.Status{ResumeAfter: 4 * stdinWait}, nil
			}
		}
		switch {
		case open:
			r.budget.Release(e.bytes)
			r.emit(e.slot)
		case r.err == io.EOF:
			return source.Status{Done: true}, nil
		default:
			return source.Status{}, r.err
		}
	}
	return source.Status{}, nil
}

func (*stdinReader) Position() source.Split     { return stdinSplit() }
func (*stdinReader) Watermark() model.Timestamp { return model.MinTimestamp }

func (r *stdinReader) Progress() source.Progress {
	return source.Progress{Done: r.decodedBytes.Load()}
}

// Close does not wait for the goroutine, because a read of standard input cannot be interrupted.
func (r *stdinReader) Close() error {
	r.cancel()
	return nil
}
