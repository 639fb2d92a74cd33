package transforms_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleDeadLetters() {
	var p model.Pipeline
	lines := transforms.Create(&p, "1", "two", "3")
	var bad transforms.DeadLetters[string]
	numbers := transforms.TryMap(lines, func(_ context.Context, line string) (int, error) {
		return strconv.Atoi(line)
	}, bad.To())
	total := transforms.CombineGlobally(numbers, transforms.Sum)
	transforms.ForEachElement(bad.Collection(), func(_ context.Context, e model.Element[transforms.DeadLetter[string]]) error {
		fmt.Printf("%q: %s\n", e.Value.Element, e.Value.Cause)
		return nil
	})
	transforms.ForEach(total, func(v int) { fmt.Println(v) })
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// "two": strconv.Atoi: parsing "two": invalid syntax
	// 4
}

// The lookup of Atlantis fails permanently, so it is not retried.
func ExamplePermanent() {
	var p model.Pipeline
	asked := 0
	var bad transforms.DeadLetters[string]
	transforms.TryMap(transforms.Create(&p, "Atlantis"), func(context.Context, string) (int, error) {
		asked++
		return 0, transforms.Permanent(errors.New("no such city"))
	}, bad.AfterAttempts(3))
	transforms.ForEach(bad.Collection(), func(d transforms.DeadLetter[string]) { fmt.Println(d.Element, "-", d.Cause) })
	runExample(&p)
	fmt.Println("asked", asked, "time")
	// Output:
	// Atlantis - no such city
	// asked 1 time
}

// An outage is not the fault of any element, so the job fails and can be restarted.
func ExampleNoDeadLetter() {
	outage := errors.New("the price service does not answer")
	var p model.Pipeline
	products := transforms.Create(&p, "milk", "bread")
	var letters transforms.DeadLetters[string]
	prices := transforms.TryMap(products, func(context.Context, string) (int, error) {
		return 0, transforms.NoDeadLetter(outage)
	}, letters.AfterAttempts(3))
	_, err := direct.Collect(context.Background(), prices)
	fmt.Println("the run failed:", errors.Is(err, outage))
	// Output: the run failed: true
}

// The function is retried until its attempts are exhausted, and a panic counts as an ordinary failure. A dead letter
// keeps its element's window.
func TestElementsThatFailBecomeDeadLetters(t *testing.T) {
	minute := func(i int) model.Window {
		at := model.TimestampOf(time.Unix(int64(60*i), 0))
		return model.Window{Start: at, End: at.Add(time.Minute)}
	}
	tries := map[string]int{}
	try := func(_ context.Context, s string) (string, error) {
		tries[s]++
		switch {
		case s == "panics":
			panic("of " + s)
		case s == "fails", s == "fails twice" && tries[s] <= 2:
			return "", fmt.Errorf("attempt %d", tries[s])
		}
		return strings.ToUpper(s), nil
	}
	var p model.Pipeline
	in := streamtest.NewStream[string](&p).
		Add(minute(0).Start, "fine").
		Add(minute(0).Start, "fails").
		Add(minute(1).Start, "fails twice").
		Add(minute(1).Start, "panics").
		End()
	windowed := transforms.Window(in, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	var bad transforms.DeadLetters[string]
	good := transforms.TryMap(windowed, try, bad.AfterAttempts(3))
	goods := streamtest.Capture(transforms.Count(good))
	bads := streamtest.Capture(transforms.Map(transforms.Count(bad.Collection()), func(kv model.KV[transforms.DeadLetter[string], int64]) string {
		return fmt.Sprintf("%d of %q, by %q after %d attempts", kv.Value, kv.Key.Element, kv.Key.Cause, kv.Key.Attempts)
	}))
	streamtest.Run(t, &p)
	count := model.KVOf[string, int64]
	goods.WantPanes(t,
		streamtest.OnTime(minute(0), count("FINE", 1)),
		streamtest.OnTime(minute(1), count("FAILS TWICE", 1)))
	bads.WantPanes(t,
		streamtest.OnTime(minute(0), `1 of "fails", by "attempt 3" after 3 attempts`),
		streamtest.OnTime(minute(1), `1 of "panics", by "panic: of panics" after 3 attempts`))
	for s, want := range map[string]int{"fine": 1, "fails": 3, "fails twice": 3, "panics": 3} {
		if tries[s] != want {
			t.Errorf("%q was tried %d times, want %d", s, tries[s], want)
		}
	}
}

// Once the job is canceled, an error produces neither a dead letter nor a retry.
func TestCanceledJobProducesNoDeadLetters(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var tries, dead atomic.Int64
	var p model.Pipeline
	var bad transforms.DeadLetters[int]
	transforms.TryMap(transforms.Create(&p, 1, 2, 3), func(ctx context.Context, v int) (int, error) {
		tries.Add(1)
		cancel()
		<-ctx.Done()
		return 0, ctx.Err()
	}, bad.AfterAttempts(5))
	transforms.ForEachElement(bad.Collection(), func(context.Context, model.Element[transforms.DeadLetter[int]]) error {
		dead.Add(1)
		return nil
	})
	_, err := direct.Runner{Parallelism: 1}.Run(ctx, &p)
	if !errors.Is(err, context.Canceled) || tries.Load() != 1 || dead.Load() != 0 {
		t.Errorf("after %d attempts there were %d dead letters, and the job returned %v", tries.Load(), dead.Load(), err)
	}
}

// An outage would turn every element into a dead letter, so the function can mark an error as one that fails the job
// instead.
func TestErrorThatIsNotTheElementsFaultFailsTheJob(t *testing.T) {
	down := errors.New("the service is down")
	tries := 0
	var p model.Pipeline
	var bad transforms.DeadLetters[int]
	transforms.TryMap(transforms.Create(&p, 1), func(context.Context, int) (int, error) {
		tries++
		return 0, fmt.Errorf("asking for a price: %w", transforms.NoDeadLetter(down))
	}, bad.AfterAttempts(3))
	letters, err := direct.Collect(t.Context(), bad.Collection())
	if !errors.Is(err, down) || tries != 3 || len(letters) != 0 {
		t.Errorf("after %d attempts there were %d dead letters, and the job returned %v", tries, len(letters), err)
	}
	if err := transforms.NoDeadLetter(nil); err != nil {
		t.Errorf("NoDeadLetter(nil) = %v, want nil", err)
	}
}

func TestErrorsOfDeadLetters(t *testing.T) {
	var p model.Pipeline
	var bad transforms.DeadLetters[int]
	transforms.TryMap[int, int](transforms.Create(&p, 1), nil, bad.AfterAttempts(0))
	err := p.Err()
	if err == nil || !strings.Contains(err.Error(), "the function is nil") || !strings.Contains(err.Error(), "the number of attempts is 0") {
		t.Errorf("unexpected construction errors: %v", err)
	}
}

// A row that cannot be parsed is replaced by one that can.
func TestDeadLettersOfATable(t *testing.T) {
	var p model.Pipeline
	raw := streamtest.NewStream[model.KV[string, string]](&p).Add(10*second, model.KVOf("tea", "x")).Add(20*second, model.KVOf("tea", "3")).End()
	var dead transforms.DeadLetters[model.KV[string, string]]
	parsed := transforms.TryMap(transforms.Table(raw), func(_ context.Context, kv model.KV[string, string]) (int, error) {
		return strconv.Atoi(kv.Value)
	}, model.WithRetractions(), dead.To())
	good, bad := streamtest.Capture(kinds(parsed)), streamtest.Capture(kinds(dead.Collection()))
	streamtest.Run(t, &p)
	good.Want(t, "insert")
	bad.Want(t, "insert", "delete")
}

// kinds returns the kind of each change to a table, such as "insert" or "delete".
func kinds[T any](table model.PCollection[T]) model.PCollection[string] {
	return transforms.Map(transforms.Changes(table), func(c transforms.Change[T]) string { return c.Kind.String() })
}

func TestUnusedDeadLettersGiveARemedy(t *testing.T) {
	defer func() {
		if said := fmt.Sprint(recover()); !strings.Contains(said, "pass its To() as an option") {
			t.Errorf("the panic is %s", said)
		}
	}()
	new(transforms.DeadLetters[int]).Collection()
}
