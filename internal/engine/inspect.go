package engine

import (
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// This file lets a runner observe elements. A probe is an additional consumer of a collection, which a task adds while
// it is built, and only if Config.Inspector asks for it. Operators and their data structures are unaware of probes.

// An Inspector observes the elements of a job. All tasks share it, so the Inspector and the Samplers and Tracers
// that it returns are called concurrently.
type Inspector interface {
	// Sampler returns the Sampler for an input of n, or nil. It must return nil if [IsSampled] is false for n.
	Sampler(n *model.Node, port int) Sampler
	// Tracer returns the Tracer for n, or nil. The node n is one for which [KeyedTransformOf] succeeds.
	Tracer(n *model.Node) Tracer
}

// A Sampler receives some of the elements of one input.
type Sampler interface {
	// Key returns a key whose elements are sampled separately, or nil. It must be cheap.
	Key() *SelectedKey
	// Sample receives an element, which is valid during the call. The key is nil unless the element was sampled
	// because it has the selected key.
	Sample(key *SelectedKey, m *model.Meta, element reflect.Value)
}

// A SelectedKey is a key that was selected for sampling or tracing among [model.KV] elements. It is immutable. Each
// selection allocates a new SelectedKey, so selections can be compared by pointer.
type SelectedKey struct {
	key             reflect.Value // addressable
	integerKeyField *peek.Field   // set if batches can be searched without reflection
	integerKey      uint64
}

// SelectKey returns a SelectedKey for the key that p points to. The kv argument is the type of the elements to search,
// and must be a [model.KV].
func SelectKey(kv reflect.Type, p reflect.Value) *SelectedKey {
	k := &SelectedKey{key: p.Elem(), integerKeyField: peek.FieldOf(reflect.SliceOf(kv), "Key")}
	if k.key.CanInt() {
		k.integerKey = uint64(k.key.Int())
	} else if k.key.CanUint() {
		k.integerKey = k.key.Uint()
	}
	return k
}

// KeyTypeOf returns the key type of t if it is a [model.KV], and otherwise nil.
func KeyTypeOf(t reflect.Type) reflect.Type {
	if t.Kind() != reflect.Struct || t.NumField() != 2 || t.Field(0).Name != "Key" || !t.Implements(reflect.TypeFor[interface{ AnyKey() any }]()) {
		return nil
	}
	return t.Field(0).Type
}

// Matches reports whether the key of kv, a [model.KV] value, equals k.
func (k *SelectedKey) Matches(kv reflect.Value) bool { return kv.Field(0).Equal(k.key) }

// nextMatchIndex returns the index of the first element of e, at or after the given index, whose key equals k. It
// returns -1 if there is none.
func (k *SelectedKey) nextMatchIndex(e *Elements, from int) int {
	values := reflect.ValueOf(e.Values)
	if k.integerKeyField.BelongsTo(values.Type()) {
		return k.integerKeyField.Index(values, from, len(e.Times), k.integerKey)
	}
	for i := from; i < len(e.Times); i++ {
		if k.Matches(values.Index(i)) {
			return i
		}
	}
	return -1
}

// A Probe is an Emit for elements of any type; v points to the element. [Tee] accepts it in place of an Emit.
type Probe func(m *model.Meta, v any)

// WatchUpstream lets o observe collection c, which must be upstream of o in the same stage. The function receives the
// metadata of each element of c and a pointer to it before the consumers of c do, and nils after they have returned. Call
// WatchUpstream from Fuse. It disables batches on c, so it is only for tests.
func (o *Op) WatchUpstream(c *model.Collection, watch func(m *model.Meta, v any)) {
	o.watched, o.watch = c, watch
}

// addWatchProbes surrounds the Emits of the consumers of c with the probes that [Op.WatchUpstream] requested.
func (t *Task) addWatchProbes(from *Op, c *model.Collection, emits []any) []any {
	for _, o := range t.ops {
		if o.watched == c {
			from.consumers = append(from.consumers, &Op{task: t, Node: o.Node}) // a consumer that accepts no batches
			emits = append([]any{o.watch}, emits...)
			emits = append(emits, Probe(func(*model.Meta, any) { o.watch(nil, nil) }))
		}
	}
	return emits
}

// In each sampleInterval of processing time, a task samples at most sampleBurst elements per input, plus up to
// sampleBurst more that have the selected key.
const (
	sampleBurst    = 10
	sampleInterval = 100 * time.Millisecond
)

// A sampleProbe passes elements to a Sampler at a limited rate.
type sampleProbe struct {
	task                        *Task
	sampler                     Sampler
	samplesLeft, keySamplesLeft int // samples still allowed in this interval: for any key, and for the selected key
	refillAt                    model.Timestamp
}

// IsSampled reports whether the inputs of n can be sampled. Only exchange and sink inputs can, so that fused
// transforms keep calling each other directly.
func IsSampled(n *model.Node) bool { return n.Class == model.Exchange || len(n.Outputs) == 0 }

// addSampleProbe appends a sampling callback to the list of Emits, if the Inspector has a Sampler for the given
// consumer. The callback samples the elements that the operator sends to that consumer.
func (t *Task) addSampleProbe(from *Op, port int, consumer model.Consumer, emits []any) []any {
	to := t.cfg.Inspector.Sampler(consumer.Node, consumer.Port)
	if to == nil {
		return emits
	}
	p := &sampleProbe{task: t, sampler: to, refillAt: model.MinTimestamp}
	if port == 0 {
		from.consumers = append(from.consumers, &Op{task: t, Node: consumer.Node, processBatch: p.sampleBatch})
	}
	return append(emits, Probe(p.sampleElement))
}

// refillSampleBudget resets the sample counts if the current sampling interval has ended. It returns the key selected
// for sampling, or nil if there is none or its sample budget is used up.
func (p *sampleProbe) refillSampleBudget() *SelectedKey {
	if now := p.task.now; now >= p.refillAt {
		p.samplesLeft, p.keySamplesLeft, p.refillAt = sampleBurst, sampleBurst, now.Add(sampleInterval)
	}
	if p.keySamplesLeft == 0 {
		return nil
	}
	return p.sampler.Key()
}

func (p *sampleProbe) sampleElement(m *model.Meta, v any) {
	if key := p.refillSampleBudget(); key != nil && key.Matches(reflect.ValueOf(v).Elem()) {
		p.keySamplesLeft--
		p.sampler.Sample(key, m, reflect.ValueOf(v).Elem())
	}
	if p.samplesLeft > 0 {
		p.samplesLeft--
		p.sampler.Sample(nil, m, reflect.ValueOf(v).Elem())
	}
}

func (p *sampleProbe) sampleBatch(e *Elements) {
	if key := p.refillSampleBudget(); key != nil {
		for i := key.nextMatchIndex(e, 0); i >= 0 && p.keySamplesLeft > 0; i = key.nextMatchIndex(e, i+1) {
			p.keySamplesLeft--
			p.sampler.Sample(key, e.MetaOf(i), reflect.ValueOf(e.Values).Index(i))
		}
	}
	for i := 0; i < len(e.Times) && p.samplesLeft > 0; i++ {
		p.samplesLeft--
		p.sampler.Sample(nil, e.MetaOf(i), reflect.ValueOf(e.Values).Index(i))
	}
}

// appendEmitWithProbes appends a downstream operator's Emit, and its sampling and tracing probes, to the list of an
// output's consumers.
func (t *Task) appendEmitWithProbes(from *Op, port int, consumer model.Consumer, to fusedOp, emits []any) []any {
	emits = t.addSampleProbe(from, port, consumer, emits)
	if s := t.newSenderTrace(consumer, to); s != nil {
		return append(emits, Probe(s.beforeElement), to.emit, Probe(s.afterElement))
	}
	return append(emits, to.emit)
}
