package fnengine

import (
	"fmt"
	"maps"
	"slices"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A bundle is a set of elements and timers for one attempt.
type bundle struct {
	stage    *executableStage
	worker   int
	elements []*element
	timers   []*pendingTimer
	fault    injectedFault
	attempt  *Attempt
	size     int // number of elements to process; lowered if the bundle is split
}

// An injectedFault is the fault, if any, that is injected into a bundle.
type injectedFault int

const (
	faultNone injectedFault = iota
	faultMalformedInput
	faultStateRequest  // the bundle's state requests fail
	faultDiscardResult // the bundle succeeds, but its result is discarded
	faultKillWorker
	numFaults
)

// chooseBundles selects bundles to run concurrently. Each key is in at most one of them.
func (j *Job) chooseBundles() (list []*bundle) {
	for _, e := range j.stagesByPriority {
		if list = j.readyBundles(e); len(list) > 0 {
			return list
		}
	}
	for _, i := range j.Luck.Perm(len(j.stages)) {
		if len(list) > 0 && j.Luck.IntN(3) == 0 {
			break
		}
		list = append(list, j.readyBundles(j.stages[i])...)
	}
	return list
}

// readyBundles groups a stage's deliverable elements and due timers into bundles, at most one per worker. Some workers
// may get no bundle.
func (j *Job) readyBundles(e *executableStage) (list []*bundle) {
	if len(e.cacheTokens) == 0 {
		j.issueCacheTokens(e)
	}
	queues, due := j.orderedQueues(e), e.firableTimers(j.Now(), j.Flink)
	keys := map[string]bool{}
	for _, l := range queues {
		keys[l.key] = true
	}
	for key := range due {
		keys[key] = true
	}
	byWorker := map[int]*bundle{}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if _, ok := e.workerByKey[key]; !ok || !e.keyed {
			e.workerByKey[key] = j.Luck.IntN(len(j.workers))
		}
		w := e.workerByKey[key]
		if byWorker[w] == nil {
			byWorker[w] = &bundle{stage: e, worker: w}
			list = append(list, byWorker[w])
		} else if j.Luck.IntN(5) == 0 {
			continue // defer this key's timers
		}
		byWorker[w].timers = append(byWorker[w].timers, due[key][:j.randomCountUpTo(len(due[key]))]...)
	}
	if len(list) > 1 && j.Luck.IntN(3) == 0 {
		list = list[:1]
	}
	for _, b := range list {
		b.elements = j.interleaveQueues(b, queues)
		b.size = len(b.elements)
	}
	return slices.DeleteFunc(list, func(b *bundle) bool { return len(b.elements)+len(b.timers) == 0 })
}

// randomCountUpTo returns a random number up to n, usually n itself.
func (j *Job) randomCountUpTo(n int) int {
	if n == 0 || j.Luck.IntN(4) > 0 {
		return n
	}
	return 1 + j.Luck.IntN(n)
}

// An orderedElementQueue is a sequence of elements that must stay in order.
type orderedElementQueue struct {
	key      string
	producer *executableStage
	elements []*element
}

func (j *Job) orderedQueues(e *executableStage) (queues []*orderedElementQueue) {
	for _, x := range e.pending {
		if x.earliestDeliveryTime > j.Now() {
			continue
		}
		key := e.keyOf(x)
		i := slices.IndexFunc(queues, func(l *orderedElementQueue) bool { return l.key == key && l.producer == x.producer })
		if i < 0 || !e.keyed {
			i = len(queues)
			queues = append(queues, &orderedElementQueue{key: key, producer: x.producer})
		}
		queues[i].elements = append(queues[i].elements, x)
	}
	return queues
}

// interleaveQueues takes a random prefix of each queue whose key belongs to the worker of bundle b, and interleaves the
// prefixes at random.
func (j *Job) interleaveQueues(b *bundle, queues []*orderedElementQueue) (mixed []*element) {
	var rest [][]*element
	for _, l := range queues {
		if b.stage.workerByKey[l.key] == b.worker {
			rest = append(rest, l.elements[:j.randomCountUpTo(len(l.elements))])
		}
	}
	for len(rest) > 0 {
		i := j.Luck.IntN(len(rest))
		if len(rest[i]) == 0 {
			rest = slices.Delete(rest, i, i+1)
			continue
		}
		mixed = append(mixed, rest[i][0])
		rest[i] = rest[i][1:]
	}
	return mixed
}

// processBundles processes bundles concurrently.
func (j *Job) processBundles(list []*bundle) error {
	for _, b := range list {
		faultFreePercent := j.Calm
		if j.Steady {
			faultFreePercent = 100
		}
		if faultFreePercent == 0 {
			faultFreePercent = 85
		}
		if j.Luck.IntN(100) >= faultFreePercent {
			b.fault = 1 + injectedFault(j.Luck.IntN(int(numFaults-1)))
		}
		b.attempt = j.workers[b.worker].Begin(b.stage.id, b.stage.cacheTokens[b.worker])
		if b.fault == faultStateRequest {
			j.Engine.Locked(func() { j.bundlesWithStateFault[b.attempt.ID] = true })
		}
	}
	killed := map[int]bool{}
	for _, i := range j.Luck.Perm(len(list)) {
		b := list[i]
		if killed[b.worker] {
			continue
		}
		j.sendInput(b)
		if b.fault == faultKillWorker {
			killed[b.worker] = true
			j.workers[b.worker].Kill()
		}
	}
	for _, i := range j.Luck.Perm(len(list)) {
		b := list[i]
		j.Tried++
		response, err := b.attempt.Result()
		switch {
		case err == nil && b.fault == faultMalformedInput:
			return fmt.Errorf("fnengine: %s accepted malformed elements", b.stage.transform)
		case err != nil && (b.fault == faultNone || b.fault == faultDiscardResult) && !killed[b.worker]:
			if j.Restarts == 0 {
				return fmt.Errorf("fnengine: a bundle of %s failed: %w\n%s", b.stage.transform, err, j)
			}
			j.Failed++
			j.Restarts--
			for _, e := range j.stages {
				j.issueCacheTokens(e)
			}
		case err != nil || b.fault == faultDiscardResult:
			j.Failed++
			if b.fault == faultDiscardResult || j.Luck.IntN(2) == 0 { // otherwise keep the cache token, to test that the worker recovers from its own failed bundle
				j.renewCacheTokens(b.stage)
			}
		default:
			if err := j.commitBundle(b, response); err != nil {
				return err
			}
		}
	}
	for _, w := range slices.Sorted(maps.Keys(killed)) {
		j.workers[w] = j.startWorker()
	}
	return nil
}

// sendInput sends a bundle's input in several messages. Send errors are ignored, because a dead worker is reported by Result.
func (j *Job) sendInput(b *bundle) {
	splitAt := j.Luck.IntN(len(b.elements) + 1)
	timersFirst := j.Luck.IntN(2) == 0
	if timersFirst {
		b.sendTimers()
	}
	_ = b.attempt.Send(In, encodeElements(b.elements[:splitAt]))
	if b.fault == faultMalformedInput {
		_ = b.attempt.Send(In, []byte("poison"))
	}
	if len(b.timers) == 0 && j.Luck.IntN(5) == 0 {
		response, err := b.attempt.Split(In, j.Luck.Float64(), int64(len(b.elements)))
		if err == nil && len(response.GetChannelSplits()) == 1 {
			b.size = int(response.GetChannelSplits()[0].GetFirstResidualElement())
		}
	}
	_ = b.attempt.Send(In, encodeElements(b.elements[splitAt:]))
	if !timersFirst {
		b.sendTimers()
	}
	_ = b.attempt.End()
}

func encodeElements(list []*element) (b []byte) {
	for _, x := range list {
		b = append(append(appendTime(b, x.timestamp), 0, 0, 0, 1, 0x0f), x.value...)
	}
	return b
}

// sendTimers sends the timers, one family at a time.
func (b *bundle) sendTimers() {
	for _, family := range slices.Sorted(maps.Keys(b.stage.timerFamilies)) {
		var list []Timer
		for _, t := range b.timers {
			if t.family == family {
				list = append(list, Timer{Key: t.key, Tag: t.tag, Fire: t.fireTime, Hold: t.watermarkHold})
			}
		}
		if len(list) > 0 {
			_ = b.attempt.Fire(b.stage.transform, family, EncodeTimers(list...))
		}
	}
}

// commitBundle applies a bundle's effects.
func (j *Job) commitBundle(b *bundle, response *fnpb.ProcessBundleResponse) error {
	e := b.stage
	b.attempt.Commit()
	if j.OnMetrics != nil {
		j.OnMetrics(response.GetMonitoringInfos())
	}
	done := map[*element]bool{}
	for _, x := range b.elements[:b.size] {
		done[x] = true
	}
	e.pending = slices.DeleteFunc(e.pending, func(x *element) bool { return done[x] })
	for _, t := range b.timers {
		delete(e.timers, t.timerID)
	}
	for family := range e.timerFamilies {
		for _, t := range DecodeTimers(b.attempt.Timers(e.transform, family)) {
			id := timerID{t.Key, family, t.Tag}
			if delete(e.timers, id); !t.Clear {
				e.timers[id] = &pendingTimer{timerID: id, fireTime: t.Fire, watermarkHold: t.Hold}
			}
		}
	}
	for _, port := range slices.Sorted(maps.Keys(e.sinkConsumers)) {
		for _, to := range e.sinkConsumers[port] {
			for out := b.attempt.Output(port); len(out) > 0; {
				out = to.enqueueElement(e, out, minTime, 0)
			}
		}
	}
	for _, r := range response.GetResidualRoots() {
		if got := r.GetApplication().GetTransformId(); got != e.transform {
			return fmt.Errorf("fnengine: %s returned a residual for %q", e.transform, got)
		}
		hold := int64(maxTime)
		for _, at := range r.GetApplication().GetOutputWatermarks() {
			hold = min(hold, at.AsTime().UnixMilli())
		}
		if len(r.GetApplication().GetOutputWatermarks()) == 0 {
			hold = minTime
		}
		e.enqueueElement(e, r.GetApplication().GetElement(), hold, j.Now()+r.GetRequestedTimeDelay().AsDuration().Milliseconds())
	}
	if response.GetRequiresFinalization() {
		j.toFinalize = append(j.toFinalize, b.attempt)
	}
	return nil
}
