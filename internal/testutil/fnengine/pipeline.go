package fnengine

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"
)

const (
	urnImpulse              = "beam:transform:impulse:v1"
	urnFlatten              = "beam:transform:flatten:v1"
	urnParDo                = "beam:transform:pardo:v1"
	urnPairWithRestriction  = "beam:transform:sdf_pair_with_restriction:v1"
	urnSplitRestrictions    = "beam:transform:sdf_split_and_size_restrictions:v1"
	urnProcessSizedElements = "beam:transform:sdf_process_sized_element_and_restrictions:v1"
	urnBytes                = "beam:coder:bytes:v1"
	urnKV                   = "beam:coder:kv:v1"
	urnDouble               = "beam:coder:double:v1"
)

// A planner divides a pipeline into executable stages. A splittable DoFn expands into three transforms, of which the
// first two are fused. Every other DoFn runs alone, or fused with its downstream flattens.
type planner struct {
	*pipepb.Components
	rng *rand.Rand
	// flattenOutputs maps a flatten's input collection to its output.
	flattenOutputs map[string]string
	// consumers maps a collection to the stages that read it.
	consumers      map[string][]*executableStage
	impulseOutputs map[string]bool // impulse outputs
	stages         []*executableStage
}

// planStages divides a pipeline into stages, placing flattens at random.
func planStages(p *pipepb.Pipeline, rng *rand.Rand) ([]*executableStage, error) {
	pl := &planner{Components: proto.Clone(p.GetComponents()).(*pipepb.Components), rng: rng,
		flattenOutputs: map[string]string{}, consumers: map[string][]*executableStage{}, impulseOutputs: map[string]bool{}}
	pl.Coders["double"] = &pipepb.Coder{Spec: &pipepb.FunctionSpec{Urn: urnDouble}}
	pl.Coders["only window"] = &pipepb.Coder{Spec: &pipepb.FunctionSpec{Urn: "beam:coder:global_window:v1"}}
	for _, id := range p.GetRootTransformIds() {
		t := pl.Transforms[id]
		switch urn := t.GetSpec().GetUrn(); urn {
		case urnImpulse:
			pl.impulseOutputs[soleValue(t.GetOutputs())] = true
		case urnFlatten:
			for _, in := range t.GetInputs() {
				pl.flattenOutputs[in] = soleValue(t.GetOutputs())
			}
		case urnParDo:
		default:
			return nil, fmt.Errorf("fnengine: transform %s has unknown URN %s", id, urn)
		}
	}
	for _, id := range p.GetRootTransformIds() {
		if t := pl.Transforms[id]; t.GetSpec().GetUrn() == urnParDo {
			pl.addParDo(id, t)
		}
	}
	for _, e := range pl.stages {
		for port, collection := range e.sinkCollections {
			e.sinkConsumers[port] = pl.consumersOf(collection)
			for _, to := range e.sinkConsumers[port] {
				to.producers = append(to.producers, e)
			}
		}
	}
	return pl.stages, nil
}

// soleValue returns the single value in m.
func soleValue(m map[string]string) string {
	for _, v := range m {
		return v
	}
	return ""
}

// consumersOf returns the stages that read a collection, following flattens.
func (pl *planner) consumersOf(collection string) []*executableStage {
	for ; pl.flattenOutputs[collection] != ""; collection = pl.flattenOutputs[collection] {
	}
	return pl.consumers[collection]
}

func (pl *planner) addParDo(id string, t *pipepb.PTransform) {
	payload := parDoPayload(t)
	in := soleValue(t.GetInputs())
	if payload.GetRestrictionCoderId() == "" {
		pl.addStage(in, map[string]*pipepb.PTransform{id: t}, id, payload)
		return
	}
	paired := pl.addCollection(id+" paired", pl.addKVCoder(pl.Pcollections[in].GetCoderId(), payload.GetRestrictionCoderId()))
	split := pl.addCollection(id+" cut", pl.addKVCoder(pl.Pcollections[paired].GetCoderId(), "double"))
	part := func(urn, from string, outs map[string]string) *pipepb.PTransform {
		p := proto.Clone(t).(*pipepb.PTransform)
		p.Spec.Urn, p.Inputs, p.Outputs = urn, map[string]string{"i0": from}, outs
		return p
	}
	pl.addStage(in, map[string]*pipepb.PTransform{
		id + ".pair":  part(urnPairWithRestriction, in, map[string]string{"o": paired}),
		id + ".split": part(urnSplitRestrictions, paired, map[string]string{"o": split}),
	}, id+".split", nil)
	pl.addStage(split, map[string]*pipepb.PTransform{id + ".process": part(urnProcessSizedElements, split, t.GetOutputs())}, id+".process", nil)
}

func (pl *planner) addKVCoder(parts ...string) string {
	id := fmt.Sprint("kv", parts)
	pl.Coders[id] = &pipepb.Coder{Spec: &pipepb.FunctionSpec{Urn: urnKV}, ComponentCoderIds: parts}
	return id
}

func (pl *planner) addCollection(id, coder string) string {
	pl.Pcollections[id] = &pipepb.PCollection{UniqueName: id, CoderId: coder}
	return id
}

// addStage adds a stage of fused transforms. The first argument is the ID of the stage's input collection. The stage's
// outputs are the outputs of its last transform.
func (pl *planner) addStage(in string, transforms map[string]*pipepb.PTransform, last string, payload *pipepb.ParDoPayload) {
	e := &executableStage{
		id: "run " + last, transform: last, encodedValueSize: func(b []byte) int { return pl.encodedSize(pl.Pcollections[in].GetCoderId(), b) },
		keyed: len(payload.GetStateSpecs())+len(payload.GetTimerFamilySpecs()) > 0, timerFamilies: map[string]bool{},
		sinkCollections: map[string]string{}, sinkConsumers: map[string][]*executableStage{}, inputWatermark: minTime, outputWatermark: minTime,
		timers: map[timerID]*pendingTimer{}, workerByKey: map[string]int{}, cacheTokens: map[int][]byte{},
	}
	for family, spec := range payload.GetTimerFamilySpecs() {
		e.timerFamilies[family] = spec.GetTimeDomain() == pipepb.TimeDomain_PROCESSING_TIME
	}
	all := maps.Clone(transforms)
	all[In] = pl.newPortTransform(urnSource, in)
	for _, name := range slices.Sorted(maps.Keys(transforms[last].GetOutputs())) {
		c := transforms[last].GetOutputs()[name]
		if to := pl.flattenOutputs[c]; to != "" && pl.rng.IntN(2) == 0 {
			all["flatten "+c] = &pipepb.PTransform{Spec: &pipepb.FunctionSpec{Urn: urnFlatten}, Inputs: map[string]string{"i0": c}, Outputs: map[string]string{"o": to}}
			c = to
		}
		all["out "+c], e.sinkCollections["out "+c] = pl.newPortTransform(urnSink, c), c
	}
	address := &pipepb.ApiServiceDescriptor{Url: Address}
	e.desc = &fnpb.ProcessBundleDescriptor{
		Id: e.id, Transforms: all, Pcollections: pl.Pcollections, Coders: pl.Coders, Environments: pl.Environments,
		WindowingStrategies: pl.WindowingStrategies, StateApiServiceDescriptor: address, TimerApiServiceDescriptor: address,
	}
	if pl.impulseOutputs[in] {
		e.pending = append(e.pending, &element{timestamp: minTime, watermarkHold: minTime, value: []byte{0}})
	}
	pl.consumers[in] = append(pl.consumers[in], e)
	pl.stages = append(pl.stages, e)
}

// newPortTransform creates a data source or sink transform for a collection.
func (pl *planner) newPortTransform(urn, collection string) *pipepb.PTransform {
	coder := pl.Pcollections[collection].GetCoderId()
	windowed := "windowed " + coder
	pl.Coders[windowed] = &pipepb.Coder{Spec: &pipepb.FunctionSpec{Urn: "beam:coder:windowed_value:v1"}, ComponentCoderIds: []string{coder, "only window"}}
	payload, err := proto.Marshal(&fnpb.RemoteGrpcPort{ApiServiceDescriptor: &pipepb.ApiServiceDescriptor{Url: Address}, CoderId: windowed})
	if err != nil {
		panic(err) // the message is always valid
	}
	t := &pipepb.PTransform{Spec: &pipepb.FunctionSpec{Urn: urn, Payload: payload}}
	if urn == urnSource {
		t.Outputs = map[string]string{"o": collection}
	} else {
		t.Inputs = map[string]string{"i": collection}
	}
	return t
}

// encodedSize returns the length of the first encoded value in b.
func (pl *planner) encodedSize(coder string, b []byte) int {
	switch c := pl.Coders[coder]; c.GetSpec().GetUrn() {
	case urnBytes:
		n, k := binary.Uvarint(b)
		return k + int(n)
	case urnDouble:
		return 8
	case urnKV:
		n := 0
		for _, part := range c.GetComponentCoderIds() {
			n += pl.encodedSize(part, b[n:])
		}
		return n
	default:
		panic(fmt.Sprintf("fnengine: coder %s has an unknown URN", coder))
	}
}
