package fnengine

import (
	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"
)

// An endpoint identifies a stage's data port or timer family.
type endpoint struct{ transform, family string }

// An Attempt is one execution of a bundle by a worker. Its effects apply only if it is committed.
type Attempt struct {
	// ID is the instruction ID.
	ID string

	w               *Worker
	desc            *fnpb.ProcessBundleDescriptor
	waitForResponse func() (*fnpb.InstructionResponse, error)
	inputEndpoints  map[endpoint]bool
	outputEndpoints map[endpoint]bool
	cacheToken      []byte

	// Guarded by the engine's mu.
	outputData    map[endpoint][]byte
	closedOutputs map[endpoint]bool
	writtenBags   map[Bag][]byte // the bag state that the attempt wrote
	responded     bool
}

// Begin starts a bundle of a stage on the worker. The stage must have been registered with Describe. The cache token
// may be nil.
func (w *Worker) Begin(stage string, token []byte) *Attempt {
	a := w.Attempt(stage, token)
	a.Start()
	return a
}

// Attempt creates an attempt without notifying the worker, so that data can be sent before Start.
func (w *Worker) Attempt(stage string, token []byte) *Attempt {
	w.e.mu.Lock()
	desc := w.e.descriptors[stage]
	w.e.mu.Unlock()
	a := &Attempt{ID: w.e.newID("bundle"), w: w, desc: desc, cacheToken: token, inputEndpoints: map[endpoint]bool{}, outputEndpoints: map[endpoint]bool{},
		outputData: map[endpoint][]byte{}, closedOutputs: map[endpoint]bool{}, writtenBags: map[Bag][]byte{}}
	for id, t := range desc.GetTransforms() {
		switch t.GetSpec().GetUrn() {
		case urnSource:
			a.inputEndpoints[endpoint{transform: id}] = true
		case urnSink:
			a.outputEndpoints[endpoint{transform: id}] = true
		default:
			for family := range parDoPayload(t).GetTimerFamilySpecs() {
				a.inputEndpoints[endpoint{id, family}], a.outputEndpoints[endpoint{id, family}] = true, true
			}
		}
	}
	w.e.mu.Lock()
	w.e.attempts[a.ID] = a
	w.e.mu.Unlock()
	return a
}

// Start sends the ProcessBundle request to the worker.
func (a *Attempt) Start() {
	r := &fnpb.ProcessBundleRequest{ProcessBundleDescriptorId: a.desc.GetId()}
	if a.cacheToken != nil {
		r.CacheTokens = []*fnpb.ProcessBundleRequest_CacheToken{{
			Token: a.cacheToken,
			Type:  &fnpb.ProcessBundleRequest_CacheToken_UserState_{UserState: &fnpb.ProcessBundleRequest_CacheToken_UserState{}},
		}}
	}
	a.waitForResponse = a.w.sendInstruction(a.ID, &fnpb.InstructionRequest{Request: &fnpb.InstructionRequest_ProcessBundle{ProcessBundle: r}})
}

func parDoPayload(t *pipepb.PTransform) *pipepb.ParDoPayload {
	var p pipepb.ParDoPayload
	_ = proto.Unmarshal(t.GetSpec().GetPayload(), &p) // fails for non-ParDo transforms, which have no timers
	return &p
}

// Send sends a batch of encoded elements to a data port of the stage.
func (a *Attempt) Send(port string, elements []byte) error {
	return a.w.Send(&fnpb.Elements{Data: []*fnpb.Elements_Data{{InstructionId: a.ID, TransformId: port, Data: elements}}})
}

// Fire sends a batch of encoded timers to a transform.
func (a *Attempt) Fire(transform, family string, timers []byte) error {
	return a.w.Send(&fnpb.Elements{Timers: []*fnpb.Elements_Timers{{InstructionId: a.ID, TransformId: transform, TimerFamilyId: family, Timers: timers}}})
}

// End signals the end of the bundle's elements and timers.
func (a *Attempt) End() error {
	m := &fnpb.Elements{}
	for in := range a.inputEndpoints {
		if in.family == "" {
			m.Data = append(m.Data, &fnpb.Elements_Data{InstructionId: a.ID, TransformId: in.transform, IsLast: true})
		} else {
			m.Timers = append(m.Timers, &fnpb.Elements_Timers{InstructionId: a.ID, TransformId: in.transform, TimerFamilyId: in.family, IsLast: true})
		}
	}
	return a.w.Send(m)
}

// Result waits for the worker's response and, if the attempt succeeded, for all its output.
func (a *Attempt) Result() (*fnpb.ProcessBundleResponse, error) {
	m, err := a.waitForResponse()
	if err != nil {
		return nil, err
	}
	e := a.w.e
	e.mu.Lock()
	defer e.mu.Unlock()
	for to := range a.outputEndpoints {
		for !a.closedOutputs[to] && !e.closed && e.workers[a.w.id] == a.w {
			e.changed.Wait()
		}
		if !a.closedOutputs[to] {
			return nil, errDisconnected
		}
	}
	return m.GetProcessBundle(), nil
}

// Commit applies the attempt's writes to the stage's state.
func (a *Attempt) Commit() {
	a.w.e.mu.Lock()
	defer a.w.e.mu.Unlock()
	for b, data := range a.writtenBags {
		if data == nil {
			delete(a.w.e.State.bags, b)
			continue
		}
		a.w.e.State.bags[b] = data
	}
}

// Output returns the encoded elements that the attempt has emitted to a sink.
func (a *Attempt) Output(sink string) []byte { return a.outputToEndpoint(endpoint{transform: sink}) }

// Timers returns the encoded timers that the attempt has set.
func (a *Attempt) Timers(transform, family string) []byte {
	return a.outputToEndpoint(endpoint{transform, family})
}

func (a *Attempt) outputToEndpoint(to endpoint) []byte {
	a.w.e.mu.Lock()
	defer a.w.e.mu.Unlock()
	return a.outputData[to]
}

// bagContents returns a bag's contents, including the attempt's uncommitted writes. The caller must hold the engine's mu.
func (a *Attempt) bagContents(b Bag) []byte {
	if data, ok := a.writtenBags[b]; ok {
		return data
	}
	return a.w.e.State.bags[b]
}

// Split asks the worker to keep the given fraction of a port's remaining elements and release the rest. The elements
// argument is the estimated total number of input elements.
func (a *Attempt) Split(port string, fraction float64, elements int64) (*fnpb.ProcessBundleSplitResponse, error) {
	m, err := a.w.Ask(&fnpb.InstructionRequest{Request: &fnpb.InstructionRequest_ProcessBundleSplit{ProcessBundleSplit: &fnpb.ProcessBundleSplitRequest{
		InstructionId: a.ID, DesiredSplits: map[string]*fnpb.ProcessBundleSplitRequest_DesiredSplit{
			port: {FractionOfRemainder: fraction, EstimatedInputElements: elements},
		}}}})
	return m.GetProcessBundleSplit(), err
}

// Progress requests the bundle's progress.
func (a *Attempt) Progress() (*fnpb.ProcessBundleProgressResponse, error) {
	m, err := a.w.Ask(&fnpb.InstructionRequest{Request: &fnpb.InstructionRequest_ProcessBundleProgress{ProcessBundleProgress: &fnpb.ProcessBundleProgressRequest{InstructionId: a.ID}}})
	return m.GetProcessBundleProgress(), err
}

// Finalize notifies the worker that the bundle's effects are durable.
func (a *Attempt) Finalize() error {
	_, err := a.w.Ask(&fnpb.InstructionRequest{Request: &fnpb.InstructionRequest_FinalizeBundle{FinalizeBundle: &fnpb.FinalizeBundleRequest{InstructionId: a.ID}}})
	return err
}
