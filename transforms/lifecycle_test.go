package transforms_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A doFnCallLog records the method calls on all instances of a DoFn, in order.
type doFnCallLog struct {
	mu      sync.Mutex
	entries []string
	made    int
}

func (d *doFnCallLog) note(who, what string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = append(d.entries, who+" "+what)
}

// lives returns one string per instance that lists its calls. The strings are sorted.
func (d *doFnCallLog) lives() []string {
	byWho := map[string][]string{}
	for _, e := range d.entries {
		who, what, _ := strings.Cut(e, " ")
		byWho[who] = append(byWho[who], what)
	}
	var out []string
	for _, life := range byWho {
		out = append(out, strings.Join(life, " "))
	}
	slices.Sort(out)
	return out
}

// A callLoggingDoFn is a DoFn that forwards its elements and logs its method calls. It returns the configured errors.
type callLoggingDoFn struct {
	diary             *doFnCallLog
	name              string
	failOpen, failAny error
}

func (d *callLoggingDoFn) Instance() transforms.DoFn[int, int] {
	d.diary.mu.Lock()
	defer d.diary.mu.Unlock()
	d.diary.made++
	i := *d
	i.name = fmt.Sprint(d.name, d.diary.made)
	return &i
}

func (d *callLoggingDoFn) Open(context.Context) error {
	d.diary.note(d.name, "open")
	return d.failOpen
}

func (d *callLoggingDoFn) Process(_ context.Context, e model.Element[int], out transforms.Output[int]) error {
	d.diary.note(d.name, "process")
	out.Emit(e.Value)
	return d.failAny
}

func (d *callLoggingDoFn) Flush(context.Context) error {
	d.diary.note(d.name, "flush")
	return nil
}

func (d *callLoggingDoFn) Close() error {
	d.diary.note(d.name, "close")
	return nil
}

func hundred(p *model.Pipeline) model.PCollection[int] {
	return transforms.Reshuffle(transforms.Create(p, make([]int, 100)...))
}

func run(p *model.Pipeline, parallelism int) error {
	_, err := direct.Runner{Parallelism: parallelism}.Run(context.Background(), p)
	return err
}

func TestEveryTaskHasAnInstanceThatLivesFromOpenToClose(t *testing.T) {
	var p model.Pipeline
	d := &doFnCallLog{}
	transforms.ParDo(hundred(&p), &callLoggingDoFn{diary: d})
	if err := run(&p, 3); err != nil {
		t.Fatal(err)
	}

	lives := d.lives()
	if d.made != 3 || len(lives) != 3 {
		t.Errorf("%d instances were created and %d were used, want 3 each", d.made, len(lives))
	}
	for _, life := range lives {
		if !regexp.MustCompile(`^open( process)* flush close$`).MatchString(life) {
			t.Errorf("unexpected call sequence for an instance: %s", life)
		}
	}
	if n := strings.Count(strings.Join(lives, " "), "process"); n != 100 {
		t.Errorf("%d elements were processed, want 100", n)
	}
}

func TestDownstreamTransformsWorkDuringFlush(t *testing.T) {
	var p model.Pipeline
	d := &doFnCallLog{}
	transforms.ParDo(transforms.ParDo(transforms.Create(&p, 1), &callLoggingDoFn{diary: d, name: "up"}), &callLoggingDoFn{diary: d, name: "down"})
	if err := run(&p, 1); err != nil {
		t.Fatal(err)
	}
	// Instances are created and opened from the last transform to the first, before any element is processed.
	order := slices.DeleteFunc(d.entries, func(e string) bool { return strings.HasSuffix(e, "open") })
	want := []string{"up2 process", "down1 process", "up2 flush", "down1 flush", "up2 close", "down1 close"}
	if !slices.Equal(order, want) {
		t.Errorf("got %q, want %q", order, want)
	}
}

func TestFailedRunClosesButDoesNotFlush(t *testing.T) {
	var p model.Pipeline
	d := &doFnCallLog{}
	transforms.ParDo(transforms.Create(&p, 1), &callLoggingDoFn{diary: d, failAny: errBroken})
	if err := run(&p, 1); !errors.Is(err, errBroken) {
		t.Fatalf("got %v", err)
	}
	if got, want := d.lives(), []string{"open process close"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnopenedDoFnIsNotClosed(t *testing.T) {
	var p model.Pipeline
	d := &doFnCallLog{}
	opened := transforms.ParDo(transforms.Create(&p, 1), &callLoggingDoFn{diary: d})
	transforms.ParDo(transforms.Reshuffle(opened), &callLoggingDoFn{diary: d, failOpen: errBroken})
	if err := run(&p, 1); !errors.Is(err, errBroken) {
		t.Fatalf("got %v", err)
	}
	if got, want := d.lives(), []string{"open", "open close"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A shared is a DoFn that counts the elements of all tasks in one counter.
type shared struct {
	mu sync.Mutex
	n  int
}

func (s *shared) Process(context.Context, model.Element[int], transforms.Output[int]) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n++
	return nil
}

func TestDoFnThatMakesNoInstancesServesAllTasks(t *testing.T) {
	var p model.Pipeline
	s := &shared{}
	transforms.ParDo(hundred(&p), s)
	if err := run(&p, 3); err != nil {
		t.Fatal(err)
	}
	if s.n != 100 {
		t.Errorf("the DoFn saw %d elements, want 100", s.n)
	}
}

func TestUserCodeIsGivenTheRunsContext(t *testing.T) {
	type key struct{}
	var p model.Pipeline
	var got any
	transforms.TryMap(transforms.Create(&p, 1), func(ctx context.Context, n int) (int, error) {
		got = ctx.Value(key{})
		return n, ctx.Err()
	})
	if err := direct.Run(context.WithValue(context.Background(), key{}, "mine"), &p); err != nil {
		t.Fatal(err)
	}
	if got != "mine" {
		t.Errorf("the context holds %v", got)
	}
}
