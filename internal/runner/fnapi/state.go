package fnapi

import (
	"errors"
	"fmt"
	"strconv"
	"sync"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A Bag identifies a bag of user state.
type Bag struct {
	Transform, Cell string
	// Key is the key, encoded as in an element. With Beam's bytes coder, the encoding includes a length prefix.
	Key []byte
}

func (g Bag) toStateKey() *fnpb.StateKey {
	return &fnpb.StateKey{Type: &fnpb.StateKey_BagUserState_{BagUserState: &fnpb.StateKey_BagUserState{
		TransformId: g.Transform, UserStateId: g.Cell, Key: g.Key, // Window is omitted, because the global window's encoding is empty
	}}}
}

// MaxBagBytes is the maximum size of a bag that is read. It keeps an unterminated response from exhausting memory.
const MaxBagBytes = 2 << 30

// A BagRead is a pending or completed request for the contents of a bag.
type BagRead struct {
	b         *Bundle
	bag       Bag
	responses chan *fnpb.StateResponse
}

// Get starts reading a bag. The runner applies a bundle's reads and writes in the order in which they were issued.
func (b *Bundle) Get(bag Bag) *BagRead {
	r := &BagRead{b: b, bag: bag}
	r.requestPage(nil)
	return r
}

func (r *BagRead) requestPage(continuation []byte) {
	r.responses = make(chan *fnpb.StateResponse, 1)
	done := r.responses
	r.b.pendingStateReads.Add(1)
	r.b.sendStateRequest(r.bag, &fnpb.StateRequest{Request: &fnpb.StateRequest_Get{
		Get: &fnpb.StateGetRequest{ContinuationToken: continuation},
	}}, func(response *fnpb.StateResponse) {
		done <- response
		r.b.pendingStateReads.Done()
	})
}

// Bytes waits for the contents of the bag, and returns its encoded values one after the
// other. Call it only once.
func (r *BagRead) Bytes() ([]byte, error) {
	var all []byte
	for {
		response := <-r.responses
		if response.GetError() != "" {
			return nil, r.b.stateError("reading", r.bag, errors.New(response.GetError()))
		}
		got := response.GetGet()
		if got == nil {
			return nil, r.b.stateError("reading", r.bag, errors.New("the runner sent a response of the wrong type"))
		}
		if len(all)+len(got.GetData()) > MaxBagBytes {
			return nil, r.b.stateError("reading", r.bag, fmt.Errorf("the bag has more than %d bytes", MaxBagBytes))
		}
		next := got.GetContinuationToken()
		if all == nil && len(next) == 0 {
			return got.GetData(), nil
		}
		all = append(all, got.GetData()...)
		if len(next) == 0 {
			return all, nil
		}
		r.requestPage(next)
	}
}

// AppendToBag adds encoded values to a bag, without waiting for the runner's response. If the write fails, the bundle
// fails. The caller must not modify the data slice afterwards.
func (b *Bundle) AppendToBag(bag Bag, data []byte) {
	b.writeState("appending to", bag, &fnpb.StateRequest{Request: &fnpb.StateRequest_Append{Append: &fnpb.StateAppendRequest{Data: data}}})
}

// Clear empties a bag, without waiting for the runner's response. If the write fails, the bundle fails.
func (b *Bundle) Clear(bag Bag) {
	b.writeState("clearing", bag, &fnpb.StateRequest{Request: &fnpb.StateRequest_Clear{Clear: &fnpb.StateClearRequest{}}})
}

// AwaitStateWrites waits until the runner has answered all writes so far.
func (b *Bundle) AwaitStateWrites() { b.pendingStateWrites.Wait() }

func (b *Bundle) writeState(operation string, bag Bag, r *fnpb.StateRequest) {
	b.pendingStateWrites.Add(1)
	b.sendStateRequest(bag, r, func(response *fnpb.StateResponse) {
		if response.GetError() != "" {
			b.stateWriteErr.CompareAndSwap(nil, b.stateError(operation, bag, errors.New(response.GetError())))
		}
		b.pendingStateWrites.Done()
	})
}

func (b *Bundle) stateError(operation string, bag Bag, err error) *stateError {
	return &stateError{operation: operation, bag: bag, err: err}
}

type stateError struct {
	operation string
	bag       Bag
	err       error
}

func (e *stateError) Error() string {
	return fmt.Sprintf("fnapi: %s the state %q of key %x of transform %s: %v", e.operation, e.bag.Cell, e.bag.Key, e.bag.Transform, e.err)
}

func (e *stateError) Unwrap() error { return e.err }

// sendStateRequest sends a state request. It calls onResponse exactly once, possibly from another goroutine.
func (b *Bundle) sendStateRequest(bag Bag, r *fnpb.StateRequest, onResponse func(*fnpb.StateResponse)) {
	s, err := b.worker.stateStreamFor(b.desc.stateURL)
	if err != nil {
		onResponse(&fnpb.StateResponse{Error: err.Error()})
		return
	}
	r.InstructionId, r.StateKey = b.id, bag.toStateKey()
	s.send(r, onResponse)
}

// A stateStream is the state channel to one address, shared by all bundles of a worker.
type stateStream struct {
	url    string
	sendMu sync.Mutex // taken before mu
	stream fnpb.BeamFnState_StateClient

	mu               sync.Mutex
	lastRequestID    int64
	responseHandlers map[string]func(*fnpb.StateResponse)
	err              error
}

func (w *worker) stateStreamFor(url string) (*stateStream, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := w.stateStreams[url]; s != nil {
		return s, nil
	}
	if url == "" {
		return nil, errors.New("the descriptor of this stage has no state endpoint")
	}
	conn, err := w.conn(url)
	if err != nil {
		return nil, err
	}
	stream, err := fnpb.NewBeamFnStateClient(conn).State(w.ctx)
	if err != nil {
		return nil, fmt.Errorf("opening the state channel to %s: %w", url, err)
	}
	s := &stateStream{url: url, stream: stream, responseHandlers: map[string]func(*fnpb.StateResponse){}}
	w.stateStreams[url] = s
	w.goroutines.Go(func() {
		err := s.receive()
		w.mu.Lock()
		delete(w.stateStreams, url)
		w.mu.Unlock()
		s.fail(fmt.Errorf("the state channel to %s ended: %w", url, err))
	})
	return s, nil
}

func (s *stateStream) send(r *fnpb.StateRequest, onResponse func(*fnpb.StateResponse)) {
	s.sendMu.Lock() // send requests in ID order
	defer s.sendMu.Unlock()
	s.mu.Lock()
	if s.err != nil {
		s.mu.Unlock()
		onResponse(&fnpb.StateResponse{Error: s.err.Error()})
		return
	}
	s.lastRequestID++
	r.Id = strconv.FormatInt(s.lastRequestID, 36)
	s.responseHandlers[r.Id] = onResponse
	s.mu.Unlock()
	if err := s.stream.Send(r); err != nil {
		s.fail(fmt.Errorf("sending to %s: %w", s.url, err))
	}
}

// receive dispatches responses until the stream ends.
func (s *stateStream) receive() error {
	for {
		m, err := s.stream.Recv()
		if err != nil {
			return err
		}
		s.mu.Lock()
		onResponse := s.responseHandlers[m.GetId()]
		delete(s.responseHandlers, m.GetId())
		s.mu.Unlock()
		if onResponse != nil { // ignore unsolicited responses
			onResponse(m)
		}
	}
}

// fail completes all pending and future requests with err.
func (s *stateStream) fail(err error) {
	s.mu.Lock()
	if s.err == nil {
		s.err = err
	}
	pending := s.responseHandlers
	s.responseHandlers = map[string]func(*fnpb.StateResponse){}
	s.mu.Unlock()
	for _, onResponse := range pending {
		onResponse(&fnpb.StateResponse{Error: err.Error()})
	}
}
