package fnapi

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A controlStream serializes the responses of concurrent instructions.
type controlStream struct {
	client fnpb.BeamFnControlClient
	mu     sync.Mutex // guards Send
	stream fnpb.BeamFnControl_ControlClient
}

// respond sends a response. It ignores errors, because the receive loop detects a broken stream.
func (c *controlStream) respond(id string, a *fnpb.InstructionResponse, err error) {
	if a == nil {
		a = &fnpb.InstructionResponse{}
	}
	a.InstructionId = id
	if err != nil {
		a.Error = err.Error()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.stream.Send(a)
}

// A stage is a ProcessBundleDescriptor and the Processor compiled from it.
type stage struct {
	once            sync.Once
	descriptorProto *fnpb.ProcessBundleDescriptor // as registered; nil if it has to be fetched
	desc            *Descriptor
	processor       Processor
	err             error
}

// A bundleFinalizer is a callback registered with OnFinalize.
type bundleFinalizer struct {
	call     func() error
	deadline time.Time
}

// dispatch handles an instruction. Anything that may block runs in its own goroutine, because the runner must be
// able to split bundles while others wait for input.
func (w *worker) dispatch(r *fnpb.InstructionRequest) {
	id := r.GetInstructionId()
	switch r := r.GetRequest().(type) {
	case *fnpb.InstructionRequest_ProcessBundle:
		w.input.addStartingBundles(1)
		w.goroutines.Go(func() { w.processBundle(id, r.ProcessBundle) })
	case *fnpb.InstructionRequest_FinalizeBundle:
		w.goroutines.Go(func() {
			err := w.finalize(r.FinalizeBundle.GetInstructionId())
			w.control.respond(id, &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_FinalizeBundle{FinalizeBundle: &fnpb.FinalizeBundleResponse{}}}, err)
		})
	case *fnpb.InstructionRequest_ProcessBundleSplit:
		// Splitting an element may block.
		w.goroutines.Go(func() {
			got := &fnpb.ProcessBundleSplitResponse{}
			err := w.withBundle(r.ProcessBundleSplit.GetInstructionId(), func(b *Bundle) { got = b.handleSplitRequest(r.ProcessBundleSplit) })
			w.control.respond(id, &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_ProcessBundleSplit{ProcessBundleSplit: got}}, err)
		})
	default:
		a, err := w.handleInline(r)
		w.control.respond(id, a, err)
	}
}

// handleInline handles the requests that never block.
func (w *worker) handleInline(request any) (*fnpb.InstructionResponse, error) {
	switch r := request.(type) {
	case *fnpb.InstructionRequest_Register:
		for _, d := range r.Register.GetProcessBundleDescriptor() {
			w.stageFor(d.GetId(), d)
		}
		return &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_Register{Register: &fnpb.RegisterResponse{}}}, nil
	case *fnpb.InstructionRequest_ProcessBundleProgress:
		got := &fnpb.ProcessBundleProgressResponse{}
		err := w.withBundle(r.ProcessBundleProgress.GetInstructionId(), func(b *Bundle) {
			got.MonitoringInfos, got.MonitoringData = b.metrics.monitoringInfos()
		})
		return &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_ProcessBundleProgress{ProcessBundleProgress: got}}, err
	case *fnpb.InstructionRequest_MonitoringInfos:
		return &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_MonitoringInfos{MonitoringInfos: &fnpb.MonitoringInfosMetadataResponse{
			MonitoringInfo: w.metrics.lookup(r.MonitoringInfos.GetMonitoringInfoId()),
		}}}, nil
	case *fnpb.InstructionRequest_HarnessMonitoringInfos:
		return &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_HarnessMonitoringInfos{HarnessMonitoringInfos: &fnpb.HarnessMonitoringInfosResponse{}}}, nil
	}
	return nil, fmt.Errorf("fnapi: unsupported request %T", request)
}

// withBundle calls f with the active bundle that has the given ID. It does nothing if there is none, because the
// bundle may have just ended.
func (w *worker) withBundle(id string, f func(*Bundle)) error {
	w.mu.Lock()
	b := w.bundles[id]
	w.mu.Unlock()
	if b == nil {
		return nil
	}
	return callWithRecover(func() error { f(b); return nil })
}

// stageFor returns the stage with this ID, creating it if necessary. The last argument is the stage's descriptor if the
// runner has registered one, and otherwise nil.
func (w *worker) stageFor(id string, sent *fnpb.ProcessBundleDescriptor) *stage {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.stages[id]
	if s == nil {
		s = &stage{descriptorProto: sent}
		w.stages[id] = s
	}
	return s
}

// compiledStage returns the stage with this ID, compiling it on first use.
func (w *worker) compiledStage(id string) (*stage, error) {
	s := w.stageFor(id, nil)
	s.once.Do(func() { s.err = callWithRecover(func() error { return w.compile(s, id) }) })
	return s, s.err
}

func (w *worker) compile(s *stage, id string) (err error) {
	if s.descriptorProto == nil {
		s.descriptorProto, err = w.control.client.GetProcessBundleDescriptor(w.ctx, &fnpb.GetProcessBundleDescriptorRequest{ProcessBundleDescriptorId: id})
		if err != nil {
			return fmt.Errorf("fnapi: fetching the descriptor of stage %s: %w", id, err)
		}
	}
	if s.desc, err = newDescriptor(s.descriptorProto); err != nil {
		return err
	}
	s.processor, err = w.opts.Handler.Compile(s.desc)
	return err
}

// processBundle processes a bundle and sends the response.
func (w *worker) processBundle(id string, r *fnpb.ProcessBundleRequest) {
	s, compileErr := w.compiledStage(r.GetProcessBundleDescriptorId())
	if s.desc == nil {
		w.input.addStartingBundles(-1)
		w.control.respond(id, nil, compileErr)
		return
	}

	// Open the bundle even if its stage was rejected, because a runner sends the input before it reads the response.
	b := newBundle(w.ctx, w, id, s.desc, r)
	err := cmp.Or(compileErr, b.open(r.GetElements()))
	w.input.addStartingBundles(-1)
	if err == nil {
		w.mu.Lock()
		w.bundles[id] = b
		w.mu.Unlock()
		err = callWithRecover(func() error { return s.processor.Process(b) })
	}
	if err == nil {
		err = b.finish()
	}
	if e := callWithRecover(func() error { b.notifyEnded(err); return nil }); err == nil {
		err = e
	}
	if b.inbox != nil {
		b.inbox.discardRemaining()
	}
	w.mu.Lock()
	delete(w.bundles, id)
	w.mu.Unlock()
	w.control.respond(id, b.response(err), err)
}

func (b *Bundle) response(err error) *fnpb.InstructionResponse {
	if err != nil {
		return nil
	}
	out := &fnpb.ProcessBundleResponse{ResidualRoots: b.residuals}
	out.MonitoringInfos, out.MonitoringData = b.metrics.monitoringInfos()
	if b.finalize != nil {
		out.RequiresFinalization = true
		b.worker.storeFinalizer(b)
	}
	return &fnpb.InstructionResponse{Response: &fnpb.InstructionResponse_ProcessBundle{ProcessBundle: out}}
}

// storeFinalizer stores b's finalization callback and drops expired ones.
func (w *worker) storeFinalizer(b *Bundle) {
	now := w.opts.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, f := range w.finalizers {
		if f.deadline.Before(now) {
			delete(w.finalizers, id)
		}
	}
	w.finalizers[b.id] = bundleFinalizer{b.finalize, b.finalizeDeadline}
}

// finalize calls a bundle's finalization callback at most once, even if the runner repeats the request.
func (w *worker) finalize(id string) error {
	w.mu.Lock()
	f := w.finalizers[id]
	delete(w.finalizers, id)
	w.mu.Unlock()
	if f.call == nil {
		return nil
	}
	return callWithRecover(f.call)
}

// callWithRecover calls f, and turns a panic or runtime.Goexit into an error. It uses a goroutine,
// because Goexit, which t.FailNow calls, ends the goroutine that calls it.
func callWithRecover(f func() error) error {
	done := make(chan error, 1)
	go func() {
		err := errors.New("fnapi: the goroutine of the bundle was ended by runtime.Goexit")
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("fnapi: panic: %v\n%s", p, debug.Stack())
			}
			done <- err
		}()
		err = f()
	}()
	return <-done
}
