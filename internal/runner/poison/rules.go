// Package poison quarantines elements on which user code fails repeatedly. It identifies them, withholds them from
// that code, and describes them. Runners write the descriptions exactly once.
//
// Invariant: an element is withheld from a transform only if an equal element has failed in it.
package poison

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file withholds elements from the user code that has failed on them.

// A Rule selects the elements to quarantine. Its exported fields are immutable once it is passed to [Rules.Activate].
type Rule struct {
	engine.FailedElement
	// AnyTime makes the rule match any timestamp. It is set if the element's timestamp differed between failures.
	AnyTime  bool
	Failures int

	matched                 atomic.Bool
	checkpointsAtActivation int // the job's checkpoint count when the rule was activated
}

// Matched reports whether an element has matched the rule, in any attempt.
func (r *Rule) Matched() bool { return r.matched.Load() }

// CoversTimestamp reports whether the rule applies to timestamp t.
func (r *Rule) CoversTimestamp(t model.Timestamp) bool { return r.AnyTime || r.Timestamp == t }

// RuleLifetime is the number of checkpoints for which a quarantine rule stays active. Rules expire because checking
// elements against them is slow, and an element that has not been replayed by then is unlikely to appear again.
const RuleLifetime = 10

// Rules holds the active quarantine rules of a job. It is safe for concurrent use. In each job attempt, a transform's
// input is filtered only if the transform already had a rule when the attempt's tasks were built.
type Rules struct {
	mu              sync.Mutex
	rulesByNode     map[*model.Node]*ruleList
	checkpointCount int
	matchCount      atomic.Int64
	firstMatchCh    chan struct{}
}

// NewRules returns Rules without any rule.
func NewRules() *Rules {
	return &Rules{rulesByNode: map[*model.Node]*ruleList{}, firstMatchCh: make(chan struct{}, 1)}
}

// FirstMatch returns a channel that receives a value when a rule first matches an element. The runner should then take
// a checkpoint. Otherwise a job that fails more often than it checkpoints would never commit, and would replay more
// input after each restart. FirstMatch returns nil if rs is nil.
func (rs *Rules) FirstMatch() <-chan struct{} {
	if rs == nil {
		return nil
	}
	return rs.firstMatchCh
}

// recordMatch records that r has matched an element.
func (rs *Rules) recordMatch(r *Rule) {
	if r.matched.Swap(true) {
		return
	}
	rs.matchCount.Add(1)
	select {
	case rs.firstMatchCh <- struct{}{}:
	default:
	}
}

// A ruleList holds the rules of one transform, or nil. It is copy-on-write.
type ruleList struct{ atomic.Pointer[[]*Rule] }

func (g *ruleList) list() []*Rule {
	if list := g.Load(); list != nil {
		return *list
	}
	return nil
}

func (g *ruleList) remove(shouldRemove func(*Rule) bool) {
	if left := slices.DeleteFunc(slices.Clone(g.list()), shouldRemove); len(left) > 0 {
		g.Store(&left)
	} else {
		g.Store(nil)
	}
}

func (rs *Rules) listFor(n *model.Node) *ruleList {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.rulesByNode[n] == nil {
		rs.rulesByNode[n] = &ruleList{}
	}
	return rs.rulesByNode[n]
}

// RulesFor returns the rules of a transform. The caller must not change the list.
func (rs *Rules) RulesFor(n *model.Node) []*Rule { return rs.listFor(n).list() }

// Activate activates a rule, so that matching elements are quarantined.
func (rs *Rules) Activate(r *Rule) {
	g := rs.listFor(r.Node)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.checkpointsAtActivation = rs.checkpointCount
	list := append(slices.Clone(g.list()), r)
	g.Store(&list)
}

// Deactivate removes a rule.
func (rs *Rules) Deactivate(r *Rule) {
	g := rs.listFor(r.Node)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	g.remove(func(other *Rule) bool { return other == r })
}

// CheckpointCount returns the number of durable checkpoints of the job.
func (rs *Rules) CheckpointCount() int {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.checkpointCount
}

// MatchCount returns the number of rules that have matched an element.
func (rs *Rules) MatchCount() int64 { return rs.matchCount.Load() }

// RecordDurableCheckpoint counts a checkpoint, and disarms old rules. The receiver may be nil.
func (rs *Rules) RecordDurableCheckpoint() {
	if rs == nil {
		return
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.checkpointCount++
	for _, g := range rs.rulesByNode {
		g.remove(func(r *Rule) bool { return rs.checkpointCount-r.checkpointsAtActivation >= RuleLifetime })
	}
}

// NewTaskFilter returns the filter for one task, or nil if rs is nil.
func (rs *Rules) NewTaskFilter() engine.PoisonFilter {
	if rs == nil {
		return nil
	}
	return &taskFilter{rules: rs}
}

// A taskFilter is the [engine.PoisonFilter] of a task.
type taskFilter struct {
	rules     *Rules
	ruleLists []*ruleList // rules of the transforms that this task filters
}

func (*taskFilter) Digest(element reflect.Value) (string, error) { return elementDigest(element) }

func (s *taskFilter) Armed() bool {
	return slices.ContainsFunc(s.ruleLists, func(g *ruleList) bool { return g.Load() != nil })
}

func (s *taskFilter) Filter(op *engine.Op, emit any) any {
	if filter := s.Sieve(op); filter != nil {
		return filterEmit(emit, filter)
	}
	return emit
}

// filterEmit wraps an Emit[T], without knowing T, so that it drops the elements for which the predicate returns true.
// All pointer types share a calling convention, so a function that takes an unsafe.Pointer can stand in for one that
// takes a *T. A reflect.MakeFunc wrapper would allocate for each element, even after the quarantine rule is removed.
func filterEmit(emit any, rejects func(*model.Meta, reflect.Value) bool) any {
	typed := reflect.New(reflect.TypeOf(emit))
	typed.Elem().Set(reflect.ValueOf(emit))
	untyped := (*func(*model.Meta, unsafe.Pointer))(typed.UnsafePointer())
	// Reuse one pointer, because reflect.NewAt looks up its type on each call.
	next, pointer := *untyped, reflect.New(reflect.TypeOf(emit).In(1))
	slot, element := (*unsafe.Pointer)(pointer.UnsafePointer()), pointer.Elem()
	*untyped = func(m *model.Meta, v unsafe.Pointer) {
		if *slot = v; !rejects(m, element) {
			next(m, v)
		}
	}
	return typed.Elem().Interface()
}

func (s *taskFilter) Sieve(op *engine.Op) func(*model.Meta, reflect.Value) bool {
	g := s.rules.listFor(op.Node)
	if g.Load() == nil {
		return nil
	}
	if !slices.Contains(s.ruleLists, g) {
		s.ruleLists = append(s.ruleLists, g)
	}
	// Rules never match a retraction: the Ledger withholds exactly the retractions of quarantined elements.
	retracts := len(op.Node.Inputs) > 0 && op.Node.Inputs[0].Windowing.Retractions
	return func(m *model.Meta, element reflect.Value) bool {
		return !(retracts && m.Pane.Retraction) && s.quarantineIfMatched(op, g.list(), m, element)
	}
}

// quarantineIfMatched quarantines the element if one of the rules matches, and reports whether it did.
func (s *taskFilter) quarantineIfMatched(op *engine.Op, rules []*Rule, m *model.Meta, element reflect.Value) bool {
	var sum string
	for _, r := range rules {
		if !r.CoversTimestamp(m.Timestamp) {
			continue
		}
		if sum == "" {
			sum, _ = elementDigest(element) // on error, the digest matches no rule
		}
		if sum == r.Digest {
			s.rules.recordMatch(r)
			op.Quarantine(m, sum, describeElement(r, element.Elem()))
			return true
		}
	}
	return false
}

// An ElementDescription is the payload of the Note field of an [engine.QuarantinedElement].
type ElementDescription struct {
	Rule *Rule
	// Element is nil if JSON cannot encode the element. Text is "" if the JSON is lossless.
	Element json.RawMessage
	Text    string
	Key     json.RawMessage // nil if the element has no key
	// Effect is set only for an element that a sink has rejected.
	Effect string
}

// RejectionDescriber returns the function that describes the elements that sinks reject, or nil if rs is nil.
func (rs *Rules) RejectionDescriber() engine.RejectionDescriber {
	if rs == nil {
		return nil
	}
	return func(sink *model.Node, element reflect.Value, rejection *engine.RejectionError) any {
		// The rule is never activated, because the sink rejects the element again after a restart.
		err := &model.UserError{Transform: sink.Name, Label: sink.Label, Site: sink.Site, Err: rejection.Reason}
		description := describeElement(&Rule{FailedElement: engine.FailedElement{Err: err, Node: sink}, Failures: 1}, element)
		description.Effect = rejection.Effect
		return description
	}
}

func describeElement(r *Rule, v reflect.Value) ElementDescription {
	n := ElementDescription{Rule: r}
	if v.Kind() == reflect.Struct && v.Type().PkgPath() == reflect.TypeFor[model.Meta]().PkgPath() && v.Type().Implements(keyedType) {
		key, text := formatElement(v.Field(0))
		if n.Key = key; text != "" {
			n.Key, _ = json.Marshal(text)
		}
		if len(r.Node.Inputs) > 0 && r.Node.Inputs[0].Producer.Class == model.Exchange {
			v = materializeValues(v)
		}
		if tagged, ok := reflect.TypeAssert[taggedValue](v.Field(1)); ok {
			v = withValue(v, tagged.UntaggedValue())
		}
	}
	n.Element, n.Text = formatElement(v)
	if plan.OperatorOf(r.Node) != nil { // JSON shows only the bytes of an encoded SQL row
		n.Text = fmt.Sprintf("%+v", v.Interface())
	}
	return n
}

var keyedType = reflect.TypeFor[interface{ AnyKey() any }]()

// A taggedValue is the library's wrapper for a value of one of several inputs.
type taggedValue interface{ UntaggedValue() reflect.Value }

// withValue returns a struct with the fields of a KV: the key of kv, and the given value.
func withValue(kv, value reflect.Value) reflect.Value {
	fields := []reflect.StructField{{Name: "Key", Type: kv.Field(0).Type()}, {Name: "Value", Type: value.Type()}}
	result := reflect.New(reflect.StructOf(fields)).Elem()
	result.Field(0).Set(kv.Field(0))
	result.Field(1).Set(value)
	return result
}

// materializeValues replaces the iter.Seq in a grouped KV with a slice. It returns any other KV unchanged.
func materializeValues(kv reflect.Value) reflect.Value {
	seq := kv.Field(1)
	if seq.Kind() != reflect.Func || !seq.Type().CanSeq() || seq.IsNil() {
		return kv
	}
	list := reflect.SliceOf(seq.Type().In(0).In(0))
	group := withValue(kv, reflect.Zero(list))
	_ = engine.CallWithRecover(func() error { // a user's sequence may panic; keep the values up to that point
		for v := range seq.Seq() {
			group.Field(1).Set(reflect.Append(group.Field(1), v))
		}
		return nil
	})
	return group
}

// formatElement returns v as JSON, if possible. It also returns v as text unless the JSON round-trips, because JSON
// silently drops unexported fields and invalid UTF-8.
func formatElement(v reflect.Value) (encoded json.RawMessage, text string) {
	canonical, err := canonicalText(v)
	if err != nil {
		canonical = []byte(err.Error())
	}
	decoded := reflect.New(v.Type())
	err = engine.CallWithRecover(func() error { // the user's methods may panic
		var b bytes.Buffer
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false)
		if err := e.Encode(v.Addr().Interface()); err != nil {
			return err
		}
		encoded = bytes.TrimSpace(b.Bytes())
		return json.Unmarshal(encoded, decoded.Interface())
	})
	if roundTripped, _ := canonicalText(decoded.Elem()); err == nil && bytes.Equal(roundTripped, canonical) {
		return encoded, ""
	}
	return encoded, string(canonical)
}
