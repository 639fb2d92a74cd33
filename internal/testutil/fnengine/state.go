package fnengine

import (
	"fmt"
	"strconv"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A Bag identifies a bag of user state.
type Bag struct{ Transform, Cell, Key string }

// State holds the committed bags of all stages. Uncommitted writes are visible only to their attempt.
type State struct {
	bags map[Bag][]byte
	// Page is the maximum size of a state response in bytes; 0 means no limit.
	Page int
	// Fail, if not nil, is called for each request, and can fail it by returning an error.
	Fail func(*fnpb.StateRequest) error
}

func newState() *State { return &State{bags: map[Bag][]byte{}} }

// Bag returns the contents of a bag.
func (e *Engine) Bag(b Bag) []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.bags[b]
}

// Bags returns the names of all non-empty bags.
func (e *Engine) Bags() (names []Bag) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, data := range e.State.bags {
		if len(data) > 0 {
			names = append(names, name)
		}
	}
	return names
}

// stateService serves the state channel. It is a separate type because Engine already has a field named State.
type stateService struct {
	fnpb.UnimplementedBeamFnStateServer
	e *Engine
}

// State implements the state service.
func (s stateService) State(c fnpb.BeamFnState_StateServer) error {
	for {
		m, err := c.Recv()
		if err != nil {
			return nil
		}
		if err := c.Send(s.e.serveState(m)); err != nil {
			return nil
		}
	}
}

func (e *Engine) serveState(m *fnpb.StateRequest) *fnpb.StateResponse {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := &fnpb.StateResponse{Id: m.GetId()}
	a := e.attempts[m.GetInstructionId()]
	key := m.GetStateKey().GetBagUserState()
	switch {
	case a == nil || a.responded:
		e.recordViolation("state request for unknown or completed bundle %q", m.GetInstructionId())
		out.Error = "no such bundle"
		return out
	case e.workers[a.w.id] != a.w:
		// The requests of a killed worker may arrive after another one has changed the state.
		out.Error = "the bundle has been abandoned"
		return out
	case key == nil:
		out.Error = fmt.Sprintf("unsupported state type %T", m.GetStateKey().GetType())
		return out
	}
	if e.State.Fail != nil {
		if err := e.State.Fail(m); err != nil {
			out.Error = err.Error()
			return out
		}
	}
	bag := Bag{key.GetTransformId(), key.GetUserStateId(), string(key.GetKey())}
	switch r := m.GetRequest().(type) {
	case *fnpb.StateRequest_Get:
		out.Response = &fnpb.StateResponse_Get{Get: e.statePage(a.bagContents(bag), r.Get.GetContinuationToken())}
	case *fnpb.StateRequest_Append:
		a.writtenBags[bag] = append(append([]byte(nil), a.bagContents(bag)...), r.Append.GetData()...)
		out.Response = &fnpb.StateResponse_Append{Append: &fnpb.StateAppendResponse{}}
	case *fnpb.StateRequest_Clear:
		a.writtenBags[bag] = nil
		out.Response = &fnpb.StateResponse_Clear{Clear: &fnpb.StateClearResponse{}}
	default:
		out.Error = fmt.Sprintf("unsupported state request %T", r)
	}
	return out
}

// statePage returns the page of a bag's contents that starts at the continuation token.
func (e *Engine) statePage(all, continuation []byte) *fnpb.StateGetResponse {
	from, _ := strconv.Atoi(string(continuation))
	to := len(all)
	if e.State.Page > 0 {
		to = min(to, from+e.State.Page)
	}
	out := &fnpb.StateGetResponse{Data: all[from:to]}
	if to < len(all) {
		out.ContinuationToken = []byte(strconv.Itoa(to))
	}
	return out
}
