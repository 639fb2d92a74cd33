package distributed

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// URNs of the transforms submitted to the portable runner. Every Beam element passed between these transforms is either
// a key group paired with a block (a batch of encoded elements), or a split group paired with its splits.
const (
	urnKeyGroupInit    = "millrace:begin:v1"  // sends an empty block to each key group of all stages
	urnSource          = "millrace:source:v1" // reads the splits of a bounded source
	urnKeepAlive       = "millrace:anchor:v1" // keeps an unbounded source's input open, so that timers keep firing
	urnSplitEnumerator = "millrace:list:v1"   // discovers the splits of an unbounded source
	urnUnboundedRead   = "millrace:follow:v1" // reads the splits of an unbounded source
	urnStage           = "millrace:stage:v1"  // runs the key groups of a stage
	urnSideInput       = "millrace:side:v1"   // forwards a side input and its watermark
	urnLoadRelay       = "millrace:relay:v1"  // forwards bounded input, and marks its end
	urnWrite           = "millrace:write:v1"  // buffers a sink's elements, then writes and pre-commits them
	urnCommit          = "millrace:commit:v1" // commits what a sink has prepared
)

// A transformPayload is the payload of a submitted Beam transform. It identifies the plan stage that the transform executes.
type transformPayload struct {
	Stage int `json:"stage"`
	Port  int `json:"port,omitempty"`
	// Plan is the fingerprint of the plan.
	Plan string `json:"plan"`
	// Input describes what a source reads.
	Input string `json:"input,omitempty"`
	// Flink is set if the runner is Flink, which differs from other runners in two ways. First, after the input ends,
	// Flink waits for processing-time timers but no longer fires them, so they must be cleared. Second, Flink fires an
	// event-time timer only when the watermark is one millisecond past the timer.
	Flink bool `json:"flink,omitempty"`
	// Spark is set if the runner is Spark; see spark.go.
	Spark bool `json:"spark,omitempty"`
	// Unsaved is set if the runner takes no checkpoints and restarts a failed job from scratch. Stage state can then
	// stay in the workers' memory.
	Unsaved bool `json:"unsaved,omitempty"`
	// Restored is set if the job was submitted with a savepoint.
	Restored bool `json:"restored,omitempty"`
	// Submission is a random ID.
	Submission string `json:"submission,omitempty"`
	// Settings is nil unless the workers were started separately.
	Settings *jobSettings `json:"settings,omitempty"`
	// HasRecords is set if tables and unbounded sources keep the records that an upgrade needs, and if losses are stored.
	HasRecords bool         `json:"hasRecords,omitempty"`
	Overflow   overflowMode `json:"overflow,omitempty"`
	// AllowPartial and QuarantineDir are those of the submitting [Runner].
	AllowPartial  []string `json:"allowPartial,omitempty"`
	QuarantineDir string   `json:"quarantineDir,omitempty"`
	// These fields are set only for sinks. Owner identifies the job to the sink, and Every is the interval between
	// writes. Job is a digest of the job's name.
	Job   string        `json:"job,omitempty"`
	Owner string        `json:"owner,omitempty"`
	Every time.Duration `json:"every,omitempty"`
}

func (p transformPayload) encode() []byte {
	b, err := json.Marshal(p)
	if err != nil {
		panic(err) // unreachable: all fields are encodable
	}
	return b
}

// withMarkPlan returns the markPlan of job, which may be nil, and a copy of job whose tasks follow it.
func withMarkPlan(job *blocks.Job) (*markPlan, *blocks.Job) {
	marks := newMarkPlan(job)
	tracking := *job
	tracking.Loads = marks != nil
	return marks, &tracking
}

func decodeTransformPayload(b []byte) (p transformPayload, err error) {
	if err := json.Unmarshal(b, &p); err != nil {
		return p, fmt.Errorf("distributed: the portable runner sent a transform with an invalid plan payload: %w", err)
	}
	return p, nil
}

// stageOutputName names the transform output that carries blocks to a stage input. Inputs that share a watermark share an
// output.
func stageOutputName(job *blocks.Job, stage, port int) string {
	if job.InputWatermarkCount(stage) < 2 {
		port = 0
	}
	return fmt.Sprintf("to%d.%d", stage, port)
}

// A translator builds the Beam pipeline proto for a plan.
type translator struct {
	job               *blocks.Job
	marks             *markPlan
	unbounded         bool
	sinkWriteInterval time.Duration    // how often sinks write
	testStreamTicks   int              // number of TestStream ticks that drive the scripted test sources
	commonPayload     transformPayload // payload fields shared by all transforms
	pipeline          *pipepb.Pipeline
	// collectionsByStageInput maps each stage input, named by stageOutputName, to the collections that feed it.
	collectionsByStageInput map[string][]string
}

const environmentID = "go"

// translate builds the Beam pipeline for job, with transforms that run in env. The remaining arguments are the sinks'
// write interval, the number of TestStream ticks for scripted test sources, and the payload fields that all transforms
// share.
func translate(job *blocks.Job, env *pipepb.Environment, every time.Duration, ticks int, common transformPayload) *pipepb.Pipeline {
	common.Plan = planFingerprint(job)
	common.Submission = rand.Text()
	common.HasRecords = common.Flink && hasUnboundedSource(job)
	t := &translator{job: job, marks: newMarkPlan(job), unbounded: hasUnboundedSource(job), sinkWriteInterval: every, testStreamTicks: ticks, commonPayload: common, collectionsByStageInput: map[string][]string{}, pipeline: &pipepb.Pipeline{
		Components:   commonComponents(env),
		Requirements: []string{"beam:requirement:pardo:stateful:v1"},
	}}
	t.addKeyGroupInit()
	if list := scriptedStages(job); len(list) > 0 {
		t.addScriptedSources(list)
	}
	for _, s := range job.Plan.Stages {
		switch {
		case isScriptedSource(job, s.ID):
		case s.Head.Class == model.Source && common.Spark:
			t.addSparkSource(s.ID)
		case s.Head.Class == model.Source && s.Head.Spec.(engine.SourceSpec).Bounded():
			t.addBoundedSource(s.ID)
		case s.Head.Class == model.Source:
			t.addUnboundedSource(s.ID)
		case isSinkStage(s):
			t.addSink(s.ID)
		default:
			t.addStage(s.ID)
		}
	}
	return t.pipeline
}

// hasUnboundedSource reports whether the pipeline has an unbounded source.
func hasUnboundedSource(job *blocks.Job) bool {
	for _, s := range job.Plan.Stages {
		if spec, ok := s.Head.Spec.(engine.SourceSpec); ok && !spec.Bounded() && !spec.Lockstep() {
			return true
		}
	}
	return false
}

func functionSpec(urn string) *pipepb.FunctionSpec { return &pipepb.FunctionSpec{Urn: urn} }

// commonComponents returns the components common to all pipelines. All collections are in the global window, so the runner
// fires no triggers itself.
func commonComponents(env *pipepb.Environment) *pipepb.Components {
	return &pipepb.Components{
		Transforms:   map[string]*pipepb.PTransform{},
		Pcollections: map[string]*pipepb.PCollection{},
		Environments: map[string]*pipepb.Environment{environmentID: env},
		Coders: map[string]*pipepb.Coder{
			"bytes":  {Spec: functionSpec("beam:coder:bytes:v1")},
			"window": {Spec: functionSpec("beam:coder:global_window:v1")},
			"block":  {Spec: functionSpec("beam:coder:kv:v1"), ComponentCoderIds: []string{"bytes", "bytes"}},
			"timer":  {Spec: functionSpec("beam:coder:timer:v1"), ComponentCoderIds: []string{"bytes", "window"}},
		},
		WindowingStrategies: map[string]*pipepb.WindowingStrategy{"global": {
			WindowFn:         functionSpec("beam:window_fn:global_windows:v1"),
			WindowCoderId:    "window",
			MergeStatus:      pipepb.MergeStatus_NON_MERGING,
			Trigger:          &pipepb.Trigger{Trigger: &pipepb.Trigger_Default_{Default: &pipepb.Trigger_Default{}}},
			AccumulationMode: pipepb.AccumulationMode_DISCARDING,
			OutputTime:       pipepb.OutputTime_END_OF_WINDOW,
			ClosingBehavior:  pipepb.ClosingBehavior_EMIT_IF_NONEMPTY,
			OnTimeBehavior:   pipepb.OnTimeBehavior_FIRE_IF_NONEMPTY,
			EnvironmentId:    environmentID,
		}},
	}
}

// addTransform adds a transform. The outputs are collections of blocks, by output name.
func (t *translator) addTransform(id string, f *pipepb.FunctionSpec, in []string, outs map[string]string) {
	tr := &pipepb.PTransform{UniqueName: id, Spec: f, Inputs: map[string]string{}, Outputs: outs}
	for i, c := range in {
		tr.Inputs[fmt.Sprint("i", i)] = c
	}
	t.pipeline.Components.Transforms[id] = tr
	t.pipeline.RootTransformIds = append(t.pipeline.RootTransformIds, id)
}

// addCollection adds a collection and returns its name, which differs from all transform names because Flink would
// confuse them.
func (t *translator) addCollection(id, coder string, bounded bool) string {
	id += " out"
	c := &pipepb.PCollection{UniqueName: id, CoderId: coder, WindowingStrategyId: "global", IsBounded: pipepb.IsBounded_UNBOUNDED}
	if bounded {
		c.IsBounded = pipepb.IsBounded_BOUNDED
	}
	t.pipeline.Components.Pcollections[id] = c
	return id
}

func (t *translator) addParDo(id, urn string, p transformPayload, in string, outs map[string]string, change func(*pipepb.ParDoPayload)) {
	p.Plan, p.Flink, p.Unsaved = t.commonPayload.Plan, t.commonPayload.Flink, t.commonPayload.Unsaved
	p.Spark = t.commonPayload.Spark
	p.Restored = t.commonPayload.Restored
	p.Submission = t.commonPayload.Submission
	p.Settings = t.commonPayload.Settings
	p.HasRecords = t.commonPayload.HasRecords
	p.Overflow = t.commonPayload.Overflow
	p.AllowPartial = t.commonPayload.AllowPartial
	p.QuarantineDir = t.commonPayload.QuarantineDir
	payload := &pipepb.ParDoPayload{DoFn: &pipepb.FunctionSpec{Urn: urn, Payload: p.encode()}}
	if change != nil {
		change(payload)
	}
	data, err := proto.Marshal(payload)
	if err != nil {
		panic(err) // unreachable: the message has no invalid strings
	}
	t.addTransform(id, &pipepb.FunctionSpec{Urn: "beam:transform:pardo:v1", Payload: data}, []string{in}, outs)
	t.pipeline.Components.Transforms[id].EnvironmentId = environmentID
}

const splittableRequirement = "beam:requirement:pardo:splittable_dofn:v1"

// addImpulse adds an Impulse as the input of the named transform.
func (t *translator) addImpulse(transformID string) string {
	id := transformID + ".impulse"
	out := t.addCollection(id, "bytes", true)
	t.addTransform(id, functionSpec("beam:transform:impulse:v1"), nil, map[string]string{"out": out})
	return out
}

// addOutputCollections adds a collection for each output of a stage.
func (t *translator) addOutputCollections(stage int) map[string]string {
	outs := map[string]string{}
	for _, tail := range t.job.Plan.Stages[stage].Tails {
		name := stageOutputName(t.job, tail.To.ID, tail.Port)
		if outs[name] == "" {
			outs[name] = t.addCollection(fmt.Sprintf("stage%d.%s", stage, name), "block", !t.unbounded)
			feed := plan.StageInput{From: t.job.Plan.Stages[stage], Port: tail.Port}
			input := cmp.Or(t.marks.relayOf(tail.To, feed), name)
			t.collectionsByStageInput[input] = append(t.collectionsByStageInput[input], outs[name])
		}
	}
	if len(outs) == 0 && t.commonPayload.Spark {
		outs["out"] = t.addAttemptCheck(stage)
	}
	return outs
}

// addKeyGroupInit adds the transform that initializes every key group. A key group without input may still produce output,
// such as a count of 0.
func (t *translator) addKeyGroupInit() {
	outs := map[string]string{}
	for _, s := range t.job.Plan.Stages {
		inputs := sortedKeys(t.marks.relaysOf(s))
		for port := range t.job.InputWatermarkCount(s.ID) {
			inputs = append(inputs, stageOutputName(t.job, s.ID, port))
		}
		if isSinkStage(s) {
			inputs = append(inputs, committerOutputName(s.ID))
		}
		for _, name := range inputs {
			outs[name] = t.addCollection("begin."+name, "block", !t.unbounded)
			t.collectionsByStageInput[name] = append(t.collectionsByStageInput[name], outs[name])
		}
	}
	if len(outs) > 0 {
		t.addParDo("begin", urnKeyGroupInit, transformPayload{}, t.addImpulse("begin"), outs, nil)
	}
}

// addBoundedSource adds a bounded source. A worker reads part of a split per bundle and returns the residual, because Flink
// holds a bundle's output in memory.
func (t *translator) addBoundedSource(stage int) {
	t.addSplittableDoFn(fmt.Sprint("source", stage), urnSource, t.sourcePayload(stage), t.addOutputCollections(stage))
}

func (t *translator) sourcePayload(stage int) transformPayload {
	return transformPayload{Stage: stage, Input: engine.Describe(t.job.Plan.Stages[stage].Head)}
}

// addUnboundedSource adds an unbounded source. Each has its own keepAliveStep, because Flink names a stage after its input and
// could confuse two stages with the same input after a restart.
func (t *translator) addUnboundedSource(stage int) {
	p := t.sourcePayload(stage)
	add := func(name string) (id string, outs map[string]string) {
		id = fmt.Sprint(name, stage)
		return id, map[string]string{"out": t.addCollection(id, "block", false)}
	}
	id, anchor := add("anchor")
	t.addSplittableDoFn(id, urnKeepAlive, p, anchor)
	id, list := add("list")
	t.addParDo(id, urnSplitEnumerator, p, anchor["out"], list, makeStateful)
	t.addParDo(fmt.Sprint("source", stage), urnUnboundedRead, p, list["out"], t.addOutputCollections(stage), func(f *pipepb.ParDoPayload) {
		makeStateful(f)
		if engine.AcknowledgingSourceOf(t.job.Plan.Stages[stage].Head.Spec.(engine.SourceSpec)) != nil {
			t.requestFinalization(f)
		}
	})
}

// addSplittableDoFn adds a splittable DoFn with a single input element.
func (t *translator) addSplittableDoFn(id, urn string, p transformPayload, outs map[string]string) {
	t.addParDo(id, urn, p, t.addImpulse(id), outs, func(f *pipepb.ParDoPayload) { f.RestrictionCoderId = "bytes" })
	if !slices.Contains(t.pipeline.Requirements, splittableRequirement) {
		t.pipeline.Requirements = append(t.pipeline.Requirements, splittableRequirement)
	}
}

// addStage adds a stage that consumes blocks from other stages.
func (t *translator) addStage(stage int) {
	relays := t.marks.relaysOf(t.job.Plan.Stages[stage])
	for _, id := range sortedKeys(relays) {
		out := t.addCollection(id+".marked", "block", !t.unbounded)
		t.addParDo(id, urnLoadRelay, transformPayload{Stage: stage, Port: relays[id]}, t.flattenInputs(id), map[string]string{"out": out}, makeStateful)
		name := stageOutputName(t.job, stage, relays[id])
		t.collectionsByStageInput[name] = append(t.collectionsByStageInput[name], out)
	}

	main := stageOutputName(t.job, stage, 0)
	for port := 1; port < t.job.InputWatermarkCount(stage); port++ {
		name := stageOutputName(t.job, stage, port)
		id := fmt.Sprintf("side%d.%d", stage, port)
		side := t.addCollection(id, "block", !t.unbounded)
		t.addParDo(id, urnSideInput, transformPayload{Stage: stage, Port: port}, t.flattenInputs(name), map[string]string{"out": side}, makeStateful)
		t.collectionsByStageInput[main] = append(t.collectionsByStageInput[main], side)
	}
	t.addParDo(fmt.Sprint("stage", stage), urnStage, transformPayload{Stage: stage}, t.flattenInputs(main), t.addOutputCollections(stage), makeStateful)
}

// committerOutputName returns the name of the transform output that feeds a stage's committer.
func committerOutputName(stage int) string { return fmt.Sprint("commit", stage) }

func (t *translator) addSink(stage int) {
	var owner [8]byte
	rand.Read(owner[:])
	p := transformPayload{Stage: stage, Owner: hex.EncodeToString(owner[:]), Every: t.sinkWriteInterval, Job: t.commonPayload.Job}
	prepared := t.addCollection(fmt.Sprint("prepared", stage), "block", !t.unbounded)
	t.collectionsByStageInput[committerOutputName(stage)] = append(t.collectionsByStageInput[committerOutputName(stage)], prepared)
	t.addParDo(fmt.Sprint("write", stage), urnWrite, p, t.flattenInputs(stageOutputName(t.job, stage, 0)), map[string]string{"out": prepared}, makeStateful)
	t.addParDo(committerOutputName(stage), urnCommit, p, t.flattenInputs(committerOutputName(stage)), nil, func(f *pipepb.ParDoPayload) {
		makeStateful(f)
		if t.unbounded {
			t.requestFinalization(f)
		}
	})
}

func (t *translator) requestFinalization(f *pipepb.ParDoPayload) {
	f.RequestsFinalization = true
	if !slices.Contains(t.pipeline.Requirements, finalizationRequirement) {
		t.pipeline.Requirements = append(t.pipeline.Requirements, finalizationRequirement)
	}
}

const finalizationRequirement = "beam:requirement:pardo:finalization:v1"

// The state ID and timer families of a key group. They are stored in savepoints.
const (
	logStateID           = "log"
	eventTimeFamily      = "event"
	processingTimeFamily = "clock"
)

// makeStateful declares a transform's per-key-group state and timers.
func makeStateful(f *pipepb.ParDoPayload) {
	bag := &pipepb.StateSpec{
		Spec:     &pipepb.StateSpec_BagSpec{BagSpec: &pipepb.BagStateSpec{ElementCoderId: "bytes"}},
		Protocol: functionSpec("beam:user_state:bag:v1"),
	}
	f.StateSpecs = map[string]*pipepb.StateSpec{logStateID: bag, notesStateID: bag, recordStateID: bag, descriptionStateID: bag, lossesStateID: bag}
	f.TimerFamilySpecs = map[string]*pipepb.TimerFamilySpec{
		eventTimeFamily:      {TimeDomain: pipepb.TimeDomain_EVENT_TIME, TimerFamilyCoderId: "timer"},
		processingTimeFamily: {TimeDomain: pipepb.TimeDomain_PROCESSING_TIME, TimerFamilyCoderId: "timer"},
	}
}

// flattenInputs returns the union of the collections that feed the named stage input.
func (t *translator) flattenInputs(name string) string {
	in := t.collectionsByStageInput[name]
	if len(in) == 1 {
		return in[0]
	}
	out := t.addCollection(name, "block", !t.unbounded)
	t.addTransform("join."+name, functionSpec("beam:transform:flatten:v1"), in, map[string]string{"out": out})
	return out
}
