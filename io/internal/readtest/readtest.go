// Package readtest reads sources in connector tests as a runner would: in splits, in small batches, and with
// interruptions. It depends only on the source interface.
package readtest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A TB is the subset of methods common to testing.TB and rapid.T that this package needs.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

var _ TB = testing.TB(nil)

// ReadAll reads all of src, passing hint as the desired number of splits.
func ReadAll[T any](t TB, src source.Source[T], hint int) []T {
	t.Helper()
	all, err := TryReadAll(src, hint)
	if err != nil {
		t.Fatalf("after %d elements: %v", len(all), err)
	}
	return all
}

// TryReadAll is like ReadAll but returns any error, along with the elements read before it.
func TryReadAll[T any](src source.Source[T], hint int) (all []T, err error) {
	ctx := context.Background()
	splits, err := src.Splits(ctx, hint)
	if err != nil {
		return nil, err
	}
	for _, split := range splits {
		r, err := src.Open(ctx, split)
		if err != nil {
			return all, err
		}
		for done := false; !done; {
			status, err := r.Read(ctx, 100, func(v *T, _ model.Timestamp) { all = append(all, *v) })
			if err != nil {
				r.Close()
				return all, err
			}
			done = status.Done
		}
		if err := r.Close(); err != nil {
			return all, err
		}
	}
	return all, nil
}

// Symlink creates a symbolic link. It skips the test if Windows cannot create one.
func Symlink(t testing.TB, target, link string) {
	t.Helper()
	err := os.Symlink(filepath.FromSlash(target), link)
	if err == nil {
		_, err = os.Lstat(link) // Wine reports success without creating the link
	}
	if err != nil && runtime.GOOS == "windows" {
		t.Skip("enable with: a system that has symbolic links: ", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// CheckWithFewerCases is like rapid.Check, for property tests that are slowed by disk I/O. It runs a fifth of the
// default number of cases, unless -rapid.checks is set.
func CheckWithFewerCases(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	checks := flag.Lookup("rapid.checks")
	if checks != nil && checks.Value.String() == checks.DefValue {
		checks.Value.Set("20")
		defer checks.Value.Set(checks.DefValue)
	}
	rapid.Check(t, property)
}

// ReadWithRestarts reads all of src with a random split count and random batch sizes, resuming with a new reader at
// random points.
func ReadWithRestarts[T any](t *rapid.T, src source.Source[T]) (all []T) {
	t.Helper()
	ctx := context.Background()
	splits, err := src.Splits(ctx, rapid.IntRange(1, 9).Draw(t, "hint"))
	if err != nil {
		t.Fatalf("splits: %v", err)
	}
	ids := map[string]bool{}
	for _, split := range splits {
		if ids[split.ID] {
			t.Fatalf("two splits have the id %q", split.ID)
		}
		ids[split.ID] = true
		r, err := src.Open(ctx, split)
		for done := false; !done && err == nil; {
			var status source.Status
			status, err = r.Read(ctx, rapid.IntRange(0, 4).Draw(t, "max"), func(v *T, _ model.Timestamp) { all = append(all, *v) })
			done = status.Done
			if err == nil && rapid.Bool().Draw(t, "interrupt") {
				at := r.Position()
				if at.ID != split.ID {
					t.Fatalf("the split ID changed from %q to %q during reading", split.ID, at.ID)
				}
				r.Close()
				r, err = src.Open(ctx, at)
				done = false
			}
		}
		if err != nil {
			t.Fatalf("after %d elements: %v", len(all), err)
		}
		if p := r.Progress(); p.Done != p.Total || r.Position().Size != 0 {
			t.Fatalf("split %q has ended with progress %+v and remaining size %d; want Done == Total and size 0", split.ID, p, r.Position().Size)
		}
		r.Close()
	}
	return all
}

// MustAs returns the optional interface I of a source or reader, which it finds as a runner does.
func MustAs[I any](v any) I {
	found, ok := source.As[I](v)
	if !ok {
		panic(fmt.Sprintf("%T does not implement %v", v, reflect.TypeFor[I]()))
	}
	return found
}
