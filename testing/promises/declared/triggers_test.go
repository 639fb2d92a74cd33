package declared

// What 15d1c06 offered in package triggers.

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"time"
)

var _ triggers.AfterAll
var _ func(triggers.AfterAll) string = triggers.AfterAll.String
var _ func(triggers.AfterAll) error = triggers.AfterAll.Validate
var _ func(triggers.AfterAll) []model.Trigger = triggers.AfterAll.Subtriggers
var _ func(triggers.AfterAll, time.Duration) bool = triggers.AfterAll.Finishes
var _ func(_ triggers.AfterAll, c *model.TriggerContext) = triggers.AfterAll.OnElement
var _ func(_ triggers.AfterAll, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterAll.OnMerge
var _ func(_ triggers.AfterAll, c *model.TriggerContext) bool = triggers.AfterAll.ShouldFire
var _ func(_ triggers.AfterAll, c *model.TriggerContext) = triggers.AfterAll.OnFire
var _ = func(x []model.Trigger) triggers.AfterAll { return triggers.AfterAll(x) }
var _ triggers.AfterAny
var _ func(triggers.AfterAny) string = triggers.AfterAny.String
var _ func(triggers.AfterAny) error = triggers.AfterAny.Validate
var _ func(triggers.AfterAny) []model.Trigger = triggers.AfterAny.Subtriggers
var _ func(triggers.AfterAny, time.Duration) bool = triggers.AfterAny.Finishes
var _ func(_ triggers.AfterAny, c *model.TriggerContext) = triggers.AfterAny.OnElement
var _ func(_ triggers.AfterAny, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterAny.OnMerge
var _ func(_ triggers.AfterAny, c *model.TriggerContext) bool = triggers.AfterAny.ShouldFire
var _ func(_ triggers.AfterAny, c *model.TriggerContext) = triggers.AfterAny.OnFire
var _ = func(x []model.Trigger) triggers.AfterAny { return triggers.AfterAny(x) }
var _ triggers.AfterCount
var _ func(triggers.AfterCount) string = triggers.AfterCount.String
var _ func(triggers.AfterCount) error = triggers.AfterCount.Validate
var _ func(triggers.AfterCount, time.Duration) bool = triggers.AfterCount.Finishes
var _ func(_ triggers.AfterCount, c *model.TriggerContext) = triggers.AfterCount.OnElement
var _ func(_ triggers.AfterCount, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterCount.OnMerge
var _ func(_ triggers.AfterCount, c *model.TriggerContext) bool = triggers.AfterCount.ShouldFire
var _ func(_ triggers.AfterCount, c *model.TriggerContext) = triggers.AfterCount.OnFire
var _ = func(a, b triggers.AfterCount) bool { return a == b }
var _ = func(x triggers.AfterCount) triggers.AfterCount {
	var f0 int64 = x.N
	return triggers.AfterCount{N: f0}
}
var _ triggers.AfterEach
var _ func(triggers.AfterEach) string = triggers.AfterEach.String
var _ func(triggers.AfterEach) error = triggers.AfterEach.Validate
var _ func(triggers.AfterEach) []model.Trigger = triggers.AfterEach.Subtriggers
var _ func(_ triggers.AfterEach, lateness time.Duration) bool = triggers.AfterEach.Finishes
var _ func(_ triggers.AfterEach, c *model.TriggerContext) = triggers.AfterEach.OnElement
var _ func(_ triggers.AfterEach, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterEach.OnMerge
var _ func(_ triggers.AfterEach, c *model.TriggerContext) bool = triggers.AfterEach.ShouldFire
var _ func(_ triggers.AfterEach, c *model.TriggerContext) = triggers.AfterEach.OnFire
var _ = func(x []model.Trigger) triggers.AfterEach { return triggers.AfterEach(x) }
var _ triggers.AfterProcessingTime
var _ func(triggers.AfterProcessingTime) string = triggers.AfterProcessingTime.String
var _ func(triggers.AfterProcessingTime) error = triggers.AfterProcessingTime.Validate
var _ func(triggers.AfterProcessingTime, time.Duration) bool = triggers.AfterProcessingTime.Finishes
var _ func(_ triggers.AfterProcessingTime, c *model.TriggerContext) = triggers.AfterProcessingTime.OnElement
var _ func(_ triggers.AfterProcessingTime, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterProcessingTime.OnMerge
var _ func(_ triggers.AfterProcessingTime, c *model.TriggerContext) bool = triggers.AfterProcessingTime.ShouldFire
var _ func(_ triggers.AfterProcessingTime, c *model.TriggerContext) = triggers.AfterProcessingTime.OnFire
var _ = func(a, b triggers.AfterProcessingTime) bool { return a == b }
var _ = func(x triggers.AfterProcessingTime) triggers.AfterProcessingTime {
	var f0 time.Duration = x.Delay
	var f1 time.Duration = x.Align
	return triggers.AfterProcessingTime{Delay: f0, Align: f1}
}
var _ triggers.AfterSynchronizedProcessingTime
var _ func(triggers.AfterSynchronizedProcessingTime) string = triggers.AfterSynchronizedProcessingTime.String
var _ func(triggers.AfterSynchronizedProcessingTime, time.Duration) bool = triggers.AfterSynchronizedProcessingTime.Finishes
var _ func(_ triggers.AfterSynchronizedProcessingTime, c *model.TriggerContext) = triggers.AfterSynchronizedProcessingTime.OnElement
var _ func(_ triggers.AfterSynchronizedProcessingTime, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterSynchronizedProcessingTime.OnMerge
var _ func(_ triggers.AfterSynchronizedProcessingTime, c *model.TriggerContext) bool = triggers.AfterSynchronizedProcessingTime.ShouldFire
var _ func(_ triggers.AfterSynchronizedProcessingTime, c *model.TriggerContext) = triggers.AfterSynchronizedProcessingTime.OnFire
var _ = func(a, b triggers.AfterSynchronizedProcessingTime) bool { return a == b }
var _ triggers.AfterWatermark
var _ func(triggers.AfterWatermark) string = triggers.AfterWatermark.String
var _ func(triggers.AfterWatermark) error = triggers.AfterWatermark.Validate
var _ func(triggers.AfterWatermark) []model.Trigger = triggers.AfterWatermark.Subtriggers
var _ func(_ triggers.AfterWatermark, lateness time.Duration) bool = triggers.AfterWatermark.Finishes
var _ func(_ triggers.AfterWatermark, c *model.TriggerContext) = triggers.AfterWatermark.OnElement
var _ func(_ triggers.AfterWatermark, c *model.TriggerContext, from []model.TriggerCell) = triggers.AfterWatermark.OnMerge
var _ func(_ triggers.AfterWatermark, c *model.TriggerContext) bool = triggers.AfterWatermark.ShouldFire
var _ func(_ triggers.AfterWatermark, c *model.TriggerContext) = triggers.AfterWatermark.OnFire
var _ = func(a, b triggers.AfterWatermark) bool { return a == b }
var _ = func(x triggers.AfterWatermark) triggers.AfterWatermark {
	var f0 model.Trigger = x.Early
	var f1 model.Trigger = x.Late
	return triggers.AfterWatermark{Early: f0, Late: f1}
}
var _ triggers.Always
var _ func(triggers.Always) string = triggers.Always.String
var _ func(_ triggers.Always, c *model.TriggerContext) bool = triggers.Always.ShouldFire
var _ = func(a, b triggers.Always) bool { return a == b }
var _ triggers.Default
var _ func(triggers.Default) string = triggers.Default.String
var _ func(_ triggers.Default, c *model.TriggerContext) bool = triggers.Default.ShouldFire
var _ = func(a, b triggers.Default) bool { return a == b }
var _ triggers.Never
var _ func(triggers.Never) string = triggers.Never.String
var _ func(triggers.Never, *model.TriggerContext) bool = triggers.Never.ShouldFire
var _ = func(a, b triggers.Never) bool { return a == b }
var _ triggers.OrFinally
var _ func(triggers.OrFinally) string = triggers.OrFinally.String
var _ func(triggers.OrFinally) error = triggers.OrFinally.Validate
var _ func(triggers.OrFinally) []model.Trigger = triggers.OrFinally.Subtriggers
var _ func(triggers.OrFinally, time.Duration) bool = triggers.OrFinally.Finishes
var _ func(_ triggers.OrFinally, c *model.TriggerContext) = triggers.OrFinally.OnElement
var _ func(_ triggers.OrFinally, c *model.TriggerContext, from []model.TriggerCell) = triggers.OrFinally.OnMerge
var _ func(_ triggers.OrFinally, c *model.TriggerContext) bool = triggers.OrFinally.ShouldFire
var _ func(_ triggers.OrFinally, c *model.TriggerContext) = triggers.OrFinally.OnFire
var _ = func(a, b triggers.OrFinally) bool { return a == b }
var _ = func(x triggers.OrFinally) triggers.OrFinally {
	var f0 model.Trigger = x.Main
	var f1 model.Trigger = x.Until
	return triggers.OrFinally{Main: f0, Until: f1}
}
var _ triggers.Repeatedly
var _ func(triggers.Repeatedly) string = triggers.Repeatedly.String
var _ func(triggers.Repeatedly) error = triggers.Repeatedly.Validate
var _ func(triggers.Repeatedly) []model.Trigger = triggers.Repeatedly.Subtriggers
var _ func(_ triggers.Repeatedly, c *model.TriggerContext) = triggers.Repeatedly.OnElement
var _ func(_ triggers.Repeatedly, c *model.TriggerContext, from []model.TriggerCell) = triggers.Repeatedly.OnMerge
var _ func(_ triggers.Repeatedly, c *model.TriggerContext) bool = triggers.Repeatedly.ShouldFire
var _ func(_ triggers.Repeatedly, c *model.TriggerContext) = triggers.Repeatedly.OnFire
var _ = func(a, b triggers.Repeatedly) bool { return a == b }
var _ = func(x triggers.Repeatedly) triggers.Repeatedly {
	var f0 model.Trigger = x.Trigger
	return triggers.Repeatedly{Trigger: f0}
}
