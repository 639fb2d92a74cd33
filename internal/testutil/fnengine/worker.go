package fnengine

import (
	"errors"
	"fmt"
	"strconv"
	"sync"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A Worker is the engine's handle to a connected worker.
type Worker struct {
	e  *Engine
	id string

	control       fnpb.BeamFnControl_ControlServer
	controlSendMu sync.Mutex // serializes sends on control
	disconnected  chan struct{}
	kill          chan struct{} // closed by Kill

	// Guarded by the engine's mu.
	data      fnpb.BeamFnData_DataServer
	dataMu    sync.Mutex // serializes sends on data
	responses map[string]chan *fnpb.InstructionResponse
}

var errDisconnected = errors.New("the worker has disconnected")

// Worker waits until the worker with this ID has connected.
func (e *Engine) Worker(id string) *Worker {
	e.mu.Lock()
	defer e.mu.Unlock()
	for e.workers[id] == nil && !e.closed {
		e.changed.Wait()
	}
	return e.workers[id]
}

// Control implements the control service.
func (e *Engine) Control(s fnpb.BeamFnControl_ControlServer) error {
	w := &Worker{e: e, id: workerID(s.Context()), control: s, disconnected: make(chan struct{}), kill: make(chan struct{}),
		responses: map[string]chan *fnpb.InstructionResponse{}}
	e.mu.Lock()
	e.workers[w.id], e.seenWorkers[w.id] = w, true
	e.changed.Broadcast()
	e.mu.Unlock()
	received := make(chan struct{})
	go func() {
		defer close(received)
		for {
			m, err := s.Recv()
			if err != nil {
				return
			}
			w.handleResponse(m)
		}
	}()
	select {
	case <-received:
	case <-w.kill:
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.workers[w.id] == w {
		delete(e.workers, w.id)
	}
	close(w.disconnected)
	e.changed.Broadcast()
	return nil
}

func (w *Worker) handleResponse(m *fnpb.InstructionResponse) {
	w.e.mu.Lock()
	defer w.e.mu.Unlock()
	c := w.responses[m.GetInstructionId()]
	if c == nil {
		w.e.recordViolation("worker %s responded to unknown or completed instruction %q", w.id, m.GetInstructionId())
		return
	}
	delete(w.responses, m.GetInstructionId())
	if a := w.e.attempts[m.GetInstructionId()]; a != nil {
		a.responded = true
	}
	c <- m
}

// Kill closes the control channel, as a runner does when it abandons a worker.
func (w *Worker) Kill() {
	close(w.kill)
	<-w.disconnected
}

// Wait blocks until the worker has disconnected, after which its ID can be reused.
func (w *Worker) Wait() { <-w.disconnected }

// sendInstruction sends an instruction and returns a function that waits for the response.
func (w *Worker) sendInstruction(id string, r *fnpb.InstructionRequest) (wait func() (*fnpb.InstructionResponse, error)) {
	c := make(chan *fnpb.InstructionResponse, 1)
	w.e.mu.Lock()
	w.responses[id] = c
	w.e.mu.Unlock()
	r.InstructionId = id
	w.controlSendMu.Lock()
	err := w.control.Send(r)
	w.controlSendMu.Unlock()
	return func() (*fnpb.InstructionResponse, error) {
		if err != nil {
			return nil, err
		}
		select {
		case m := <-c:
			if m.GetError() != "" {
				return nil, errors.New(m.GetError())
			}
			return m, nil
		case <-w.disconnected:
			return nil, errDisconnected
		}
	}
}

// Ask sends an instruction and waits for the response.
func (w *Worker) Ask(r *fnpb.InstructionRequest) (*fnpb.InstructionResponse, error) {
	return w.sendInstruction(w.e.newID("ask"), r)()
}

func (e *Engine) newID(kind string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.idCounter++
	return kind + "-" + strconv.Itoa(e.idCounter)
}

// Data implements the data service.
func (e *Engine) Data(s fnpb.BeamFnData_DataServer) error {
	id := workerID(s.Context())
	e.mu.Lock()
	switch w := e.workers[id]; {
	case w != nil:
		w.data = s
	case !e.seenWorkers[id]:
		e.recordViolation("worker %q opened a data channel without a control channel", id)
	}
	e.changed.Broadcast()
	e.mu.Unlock()
	for {
		m, err := s.Recv()
		if err != nil {
			return nil
		}
		e.handleOutput(id, m)
	}
}

// Send sends arbitrary elements and timers on the data channel. It waits for the channel, which the worker opens
// with its first bundle.
func (w *Worker) Send(m *fnpb.Elements) error {
	w.e.mu.Lock()
	for w.data == nil && !w.e.closed && w.e.workers[w.id] == w {
		w.e.changed.Wait()
	}
	s := w.data
	w.e.mu.Unlock()
	if s == nil {
		return errDisconnected
	}
	w.dataMu.Lock()
	defer w.dataMu.Unlock()
	return s.Send(m)
}

func (e *Engine) handleOutput(worker string, m *fnpb.Elements) {
	e.mu.Lock()
	defer e.mu.Unlock()
	handle := func(id, transform, family string, data []byte, last bool) {
		a := e.attempts[id]
		switch to := (endpoint{transform, family}); {
		case a == nil:
			e.recordViolation("worker %s sent output for unknown bundle %q", worker, id)
		case a.closedOutputs[to] || !a.outputEndpoints[to]:
			e.recordViolation("worker %s sent output of %s to unknown or closed endpoint %v", worker, id, to)
		default:
			a.outputData[to] = append(a.outputData[to], data...)
			a.closedOutputs[to] = last
		}
	}
	for _, d := range m.GetData() {
		handle(d.GetInstructionId(), d.GetTransformId(), "", d.GetData(), d.GetIsLast())
	}
	for _, t := range m.GetTimers() {
		handle(t.GetInstructionId(), t.GetTransformId(), t.GetTimerFamilyId(), t.GetTimers(), t.GetIsLast())
	}
	e.changed.Broadcast()
}

func (w *Worker) String() string { return fmt.Sprintf("worker %s", w.id) }
