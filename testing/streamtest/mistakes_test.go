package streamtest_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// wantConstructionErrors checks that p has exactly the given construction errors, each written as "line: text".
func wantConstructionErrors(t *testing.T, p *model.Pipeline, want ...string) {
	t.Helper()
	for i := range want {
		want[i] = "mistakes_test.go:" + want[i]
	}
	got := "none"
	if err := p.Err(); err != nil {
		got = err.Error()
	}
	if want := strings.Join(want, "\n"); got != want {
		t.Errorf("\n got:\n%s\nwant:\n%s", got, want)
	}
}

// errorAtLine returns "line: text", where line is the caller's line number plus n.
func errorAtLine(n int, format string, args ...any) string {
	_, _, line, _ := runtime.Caller(1)
	return fmt.Sprintf("%d: ", line+n) + fmt.Sprintf(format, args...)
}

func TestErrorsInAScript(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Watermark(60*second).
		Watermark(30*second).
		Watermark(model.MaxTimestamp+1).
		Add(10*second).
		Add(model.MinTimestamp-1, "a").
		Add(model.EndOfGlobalWindow, "a").
		Elapse(0).
		Elapse(-time.Second).
		Elapse(1500 * time.Nanosecond).
		End()
	transforms.Count(words) // adds no error about the global window, because only the script's errors are reported
	wantConstructionErrors(t, &p,
		errorAtLine(-11, "Stream: Watermark(00:00:30) moves backward: it is already at 00:01:00; to add a late element, call Add without lowering the watermark"),
		errorAtLine(-11, "Stream: Watermark(9223372036854775001) is beyond the end of time, 9223372036854775000"),
		errorAtLine(-11, "Stream: Add(00:00:10) adds nothing; pass at least one value"),
		errorAtLine(-11, "Stream: Add(-9223372036854775001) is out of range: timestamps must be in [-9223372036854775000, 9223371950454775000)"),
		errorAtLine(-11, "Stream: Add(9223371950454775000) is out of range: timestamps must be in [-9223372036854775000, 9223371950454775000)"),
		errorAtLine(-11, "Stream: Elapse(0s) must be at least 1µs and whole microseconds, the resolution of a timestamp"),
		errorAtLine(-11, "Stream: Elapse(-1s) must be at least 1µs and whole microseconds, the resolution of a timestamp"),
		errorAtLine(-11, "Stream: Elapse(1.5µs) must be at least 1µs and whole microseconds, the resolution of a timestamp"),
	)
}

func TestStepsAfterTheEnd(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[string](&p, model.Name("Words"))
	words := s.Add(0, "a").End()
	s.Add(0, "b")
	s.Watermark(0)
	s.Elapse(1)
	s.Bounded()
	again := s.End()
	wantConstructionErrors(t, &p,
		errorAtLine(-6, "Words: Add after End: the script has ended; put the step before End"),
		errorAtLine(-6, "Words: Watermark after End: the script has ended; put the step before End"),
		errorAtLine(-6, "Words: Elapse after End: the script has ended; put the step before End"),
		errorAtLine(-6, "Words: Bounded after End: the script has ended; put the step before End"),
		errorAtLine(-6, "Words: End after End: the script has ended; put the step before End"),
	)
	if again != words {
		t.Error("the second End returned a different stream")
	}
}

func TestNamesOfSteps(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	a := streamtest.Input[int](s, "a")
	a.Named("the first")
	s.Named("the first")
	a.Add(0, 1).Named("one").Add(0, 2).
		Named("one")
	a.Named("")
	s.End()
	a.Named("three")
	s.Named("three")
	wantConstructionErrors(t, &p,
		errorAtLine(-9, `a: Named("the first") has no step to name yet; put it after the step`),
		errorAtLine(-9, `Script: Named("the first") has no step to name yet; put it after the step`),
		errorAtLine(-8, `a: Named("one") duplicates the name of another step; step names must be unique`),
		errorAtLine(-8, `a: Named("") has an empty name; remove the call or pass a name`),
		errorAtLine(-7, "a: Named after End: the script has ended; put the step before End"),
		errorAtLine(-7, "Script: Named after End: the script has ended; put the step before End"),
	)
}

func TestNamesOfStreams(t *testing.T) {
	var p model.Pipeline
	streamtest.NewStream[string](&p, model.Name("Words")).End()
	streamtest.NewStream[string](&p).End()
	streamtest.NewStream[string](&p).End()
	var names []string
	for _, n := range p.Nodes() {
		names = append(names, n.Name)
	}
	if got := strings.Join(names, " "); got != "Words Stream Stream#2" {
		t.Errorf("streams are named %s", got)
	}
	streamtest.NewStream[string](&p, model.Name("Words")).End()
	if err := p.Err(); err == nil || !strings.Contains(err.Error(), `is also named "Words"`) {
		t.Errorf("two streams with the same name: %v", err)
	}
}

func TestSequencesCannotBeCaptured(t *testing.T) {
	var p model.Pipeline
	payments := streamtest.NewStream[amount](&p).Bounded().Add(0, pay("ann", 1)).End()
	streamtest.Capture(transforms.GroupByKey(payments))
	wantConstructionErrors(t, &p, errorAtLine(-1, "Capture: model.KV[string,iter.Seq[int]] contains a function, which cannot be compared, or a sequence, which cannot be read after the job ends; convert it to data first: transforms.Map(groups, ...slices.Sorted(g.Value)...)"))
}

func TestFunctionsDeepInsideCannotBeCaptured(t *testing.T) {
	type tree struct {
		Left, Right *tree
		Visit       []map[string]func()
	}
	var p model.Pipeline
	streamtest.Capture(transforms.Create(&p, tree{}))
	wantConstructionErrors(t, &p, errorAtLine(-1, "Capture: streamtest_test.tree contains a function, which cannot be compared, or a sequence, which cannot be read after the job ends; convert it to data first: transforms.Map(groups, ...slices.Sorted(g.Value)...)"))
}

func TestInvalidPipelineDoesNotRun(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Add(0).End()
	said := failureMessage(t, func(t testing.TB) { streamtest.Collect(t, words).WantEmpty(t) })
	want := "the pipeline has construction errors:\nmistakes_test.go:" + errorAtLine(-2, "Stream: Add(00:00:00) adds nothing; pass at least one value") + "\n"
	if said != want {
		t.Errorf("\n got %s\nwant %s", said, want)
	}
}

func TestErrorsInAScriptOfSeveralInputs(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	s.Elapse(time.Second)
	s.Watermark(0)
	a := streamtest.Input[int](s, "a")
	b := streamtest.Input[string](s, "b")
	streamtest.Input[string](s, "a")
	streamtest.Input[string](s, "")
	a.Watermark(60 * second).
		Watermark(30 * second)
	s.Watermark(30 * second)
	s.Watermark(model.MaxTimestamp + 1)
	s.Watermark(90 * second)
	b.Watermark(80 * second)
	b.Add(0)
	s.Elapse(0)
	streamtest.Input[string](s, "c")
	b.End()
	b.Add(0, "b")
	s.End()
	wantConstructionErrors(t, &p,
		errorAtLine(-19, "Script: Elapse of a script without inputs; declare them first, with streamtest.Input"),
		errorAtLine(-19, "Script: Watermark of a script without inputs; declare them first, with streamtest.Input"),
		errorAtLine(-17, `a: Input("a") is already declared; input names must be unique`),
		errorAtLine(-17, `Input: Input("") has no name; failure messages need one to identify the input`),
		errorAtLine(-16, "a: Watermark(00:00:30) moves backward: it is already at 00:01:00; to add a late element, call Add without lowering the watermark"),
		errorAtLine(-16, "Script: Watermark(00:00:30) moves backward: that of a is already at 00:01:00; to add a late element, call Add without lowering the watermark"),
		errorAtLine(-16, "Script: Watermark(9223372036854775001) is beyond the end of time, 9223372036854775000"),
		errorAtLine(-15, "b: Watermark(00:01:20) moves backward: it is already at 00:01:30; to add a late element, call Add without lowering the watermark"),
		errorAtLine(-15, "b: Add(00:00:00) adds nothing; pass at least one value"),
		errorAtLine(-15, "Script: Elapse(0s) must be at least 1µs and whole microseconds, the resolution of a timestamp"),
		errorAtLine(-15, `c: Input("c") after a Watermark of all inputs, which would not apply to it; declare the input first`),
		errorAtLine(-14, "b: Add after End: the input has ended; put the step before End"),
	)
	if in := a.Collection(); in.Collection() != nil {
		t.Error("an input of an invalid script was added to the pipeline")
	}
}

func TestStepsAfterTheEndOfAScript(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	a := streamtest.Input[int](s, "a")
	b := streamtest.Input[int](s, "b")
	a.Collection()
	a.Bounded()
	a.End()
	b.End()
	s.Elapse(time.Second)
	s.Watermark(0)
	s.End()
	s.Elapse(time.Second)
	a.Elapse(time.Second)
	s.End()
	streamtest.Input[int](s, "c")
	wantConstructionErrors(t, &p,
		errorAtLine(-11, "a: Bounded after Collection: the input was already added as unbounded; call Bounded first"),
		errorAtLine(-9, "Script: Elapse after every input has ended; put the step before the last End"),
		errorAtLine(-9, "Script: Watermark after every input has ended; put the step before the last End"),
		errorAtLine(-8, "Script: Elapse after End: the script has ended; put the step before End"),
		errorAtLine(-8, "a: Elapse after End: the script has ended; put the step before End"),
		errorAtLine(-8, "Script: End after End: the script has ended; call End only once"),
		errorAtLine(-8, `c: Input("c") after End: the script has ended; declare inputs before End`),
	)
}

func TestScriptWithoutInputs(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	s.End()
	wantConstructionErrors(t, &p, errorAtLine(-1, "Script: End of a script without inputs; declare them first, with streamtest.Input"))
}

func TestNameOfAnInputThatIsTaken(t *testing.T) {
	var p model.Pipeline
	transforms.Create(&p, 1).Collection()
	s := streamtest.NewScript(&p)
	streamtest.Input[int](s, "Create").Collection()
	s.End()
	wantConstructionErrors(t, &p, errorAtLine(-2, "Create: the transform at mistakes_test.go:%s is also named \"Create\"; state is saved by name, so rename one of them with model.Name", strings.TrimSuffix(errorAtLine(-4, ""), ": ")))
}

func TestScriptWithoutAnEnd(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	words := streamtest.Input[string](s, "words").Add(0, "a").Collection()
	want := "the script created at mistakes_test.go:" + strings.TrimSuffix(errorAtLine(-2, ""), ": ") + " was not ended; call End after its last step"
	if said := failureMessage(t, func(t testing.TB) { streamtest.Collect(t, words).WantEmpty(t) }); said != want+"\n" {
		t.Errorf("\n got %s\nwant %s", said, want)
	}
	if err := direct.Run(t.Context(), &p); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("run without streamtest: %v", err)
	}
}
