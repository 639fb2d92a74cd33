package buckettest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func sum(b []byte) string { return fmt.Sprintf("%x", sha256.Sum256(b)) }

func flip(t *testing.T, fs vfs.FS, path string, at int64) {
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	must(t, err)
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	must(t, err)
	b[0] ^= 1
	_, err = f.WriteAt(b[:], at)
	must(t, errors.Join(err, f.Close()))
}

// A directory was accidentally copied to a second machine, and both upload. The first to claim the storage continues,
// and the other gets an error.
func TestOnlyOneCopyOfADirectoryUploads(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	must(t, m.ship(m.shipper(b, 1), m.checkpoint("", sampleChanges(5, 1))))
	m.close()
	other := &machine{t: t, fs: vfs.NewMem(), now: maps.Clone(m.now), saved: maps.Clone(m.saved)}
	if ok, err := vfs.Clone(m.fs, other.fs, "state", "state"); !ok || err != nil {
		t.Fatal(ok, err)
	}
	m.open()
	other.open()
	s := m.shipper(b, 1)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 2))))
	err := other.ship(other.shipper(b, 1), other.checkpoint("", sampleChanges(5, 3)))
	if !errors.Is(err, remote.ErrFenced) || !strings.Contains(err.Error(), "a test, since 2024-02-29") || !remote.IsPermanent(err) {
		t.Errorf("the second machine: %v", err)
	}
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 4))))
	m.wantState(b, 3)
}

// The response to a conditional write is lost, and the SDK's retry fails because the first attempt created the object.
func TestAProcessRecognizesItsOwnClaim(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	must(t, m.ship(m.shipper(b, 1), m.checkpoint("", sampleChanges(5, 1))))
	repeating := repeatingBucket{b}
	s := m.shipper(repeating, 1)
	next, _, err := restoreMachine(t, repeating, "", s)
	must(t, err)
	must(t, next.ship(s, next.checkpoint("", sampleChanges(5, 2))))
}

type repeatingBucket struct{ *bucket }

func (b repeatingBucket) Create(ctx context.Context, name string, content []byte) error {
	return errors.Join(b.bucket.Create(ctx, name, content), b.bucket.Create(ctx, name, content))
}

// The first machine stalls at an arbitrary point of an upload and is wrongly presumed dead. A second machine takes
// over, and runs to an arbitrary point before the first resumes. The second must see every checkpoint that was reported
// as uploaded, and the first must not corrupt the second's checkpoints.
func TestReplacedOwnerIsFenced(t *testing.T) {
	thorough.LimitCases(t, 20)
	fenced := 0
	rapid.Check(t, func(t *rapid.T) {
		b, first := newBucket(), newMachine(t)
		defer first.close()
		s := first.shipper(b, 1)
		var second *machine
		var over *remote.Uploader
		var from, owned uint64
		steps := func(yield func(struct{}) bool) {
			own := b.seen()
			pause := rapid.IntRange(0, 60).Draw(t, "operations of the second")
			own.before = func(string, string) (error, bool) {
				if pause--; pause == -1 {
					yield(struct{}{})
				}
				return nil, false
			}
			over = first.shipper(own, 1)
			r, id, err := restoreMachine(t, own, "", over)
			if err != nil {
				return // nothing has been uploaded yet
			}
			r.saved[id] = maps.Clone(r.now)
			owned = r.checkpoint("", sampleChanges(3, 77))
			must(t, r.ship(over, owned))
			second, from = r, id
		}
		next, stop := iter.Pull(steps)
		defer stop()
		until := rapid.IntRange(0, 80).Draw(t, "operations of the first")
		b.before = func(string, string) (error, bool) {
			if until--; until == -1 {
				next()
			}
			return nil, false
		}
		var told uint64
		var last error
		for i := range 4 {
			id := first.checkpoint("", sampleChanges(5, i))
			if last = first.ship(s, id); last == nil {
				told = id
			}
		}
		for _, more := next(); more; _, more = next() {
		}
		if second == nil {
			if told > 0 && over.HoldsClaim() {
				t.Fatalf("checkpoint %d was reported as uploaded, but the second machine found none", told)
			}
			return
		}
		if from < told {
			t.Fatalf("checkpoint %d was reported as uploaded, but the second machine resumes from %d", told, from)
		}
		if errors.Is(last, remote.ErrFenced) {
			fenced++
		}
		if err := first.ship(s, first.checkpoint("", sampleChanges(5, 9))); !errors.Is(err, remote.ErrFenced) {
			t.Fatalf("upload by the replaced machine: %v", err)
		}
		if id := second.wantState(b.seen(), owned); id != owned {
			t.Fatalf("restored checkpoint %d, want %d", id, owned)
		}
		id := second.checkpoint("", sampleChanges(3, 78))
		must(t, second.ship(over, id))
		second.wantState(b.seen(), id)
		wantNoOrphanObjects(t, b.seen(), 1)
		second.close()
	})
	t.Logf("fenced %d times", fenced)
	if fenced == 0 && !thorough.Quick() {
		t.Error("no machine was ever fenced")
	}
}

// Checkpoints, uploads, restarts and machine losses occur in random order, with an object store that sometimes fails.
func TestUploadMatchesTheLocalCheckpoint(t *testing.T) {
	thorough.LimitCases(t, 3)
	rapid.Check(t, func(t *rapid.T) {
		b, m := newBucket(), newMachine(t)
		faults := rapid.IntRange(0, 8).Draw(t, "faults")
		b.before = func(string, string) (error, bool) {
			if faults == 0 {
				return nil, false
			}
			if faults--; rapid.IntRange(0, 3).Draw(t, "fails") > 0 {
				return nil, false
			}
			return errors.New("no answer"), rapid.Bool().Draw(t, "done")
		}
		retain := rapid.IntRange(1, 3).Draw(t, "retain")
		s := m.shipper(b, retain)
		var newest, shipped uint64
		t.Repeat(map[string]func(*rapid.T){
			"checkpoint": func(t *rapid.T) {
				changes := rapid.MapOfN(rapid.StringMatching("[a-d]{1,3}"), rapid.StringN(0, 9, 20), 0, 12).Draw(t, "changes")
				newest = m.checkpoint("", changes)
			},
			"ship": func(t *rapid.T) {
				if newest == 0 {
					t.Skip("no checkpoint")
				}
				if m.ship(s, newest) == nil {
					shipped = newest
				}
			},
			"restart": func(t *rapid.T) {
				m.close()
				m.open()
				if newest > 0 && !maps.Equal(m.state(), m.saved[newest]) {
					t.Fatal("after a restart, the state differs from the newest checkpoint")
				}
				m.now = m.state()
				s = m.shipper(b, retain)
			},
			"lose": func(t *rapid.T) {
				faults = rapid.IntRange(0, 8).Draw(t, "faults")
				over := m.shipper(b, retain)
				other, id, err := restoreMachine(t, b, "", over)
				if err != nil {
					if shipped > 0 {
						// The machine is lost whether or not its claim succeeded.
						other, id, err = restoreMachine(t, b.seen(), "", m.shipper(b.seen(), retain))
						must(t, err)
						over = nil
					} else {
						t.Skip("nothing was uploaded")
					}
				}
				if id < shipped || !maps.Equal(other.now, m.saved[id]) {
					t.Fatalf("uploaded checkpoint %d, but restored %d with %v, want %v", shipped, id, other.now, m.saved[id])
				}
				other.saved[id] = maps.Clone(other.now)
				m.close()
				m, newest, shipped = other, id, id
				s = over
				if over == nil {
					s = m.shipper(b, retain)
				}
			},
			"": func(t *rapid.T) {
				if shipped == 0 {
					return
				}
				r, id, err := restoreMachine(t, b.seen(), "", nil)
				must(t, err)
				defer r.close()
				if id < shipped || m.saved[id] != nil && !maps.Equal(r.now, m.saved[id]) {
					t.Fatalf("uploaded checkpoint %d, but restored %d with %v", shipped, id, r.now)
				}
			},
		})
		faults = 0
		id := m.checkpoint("", nil)
		for range 3 { // retry, because an earlier claim on the prefix may be missing or may have failed
			if err := m.ship(s, id); err == nil {
				break
			} else if remote.IsPermanent(err) && shipped == 0 {
				return // fenced by a takeover that found nothing to restore
			}
		}
		m.wantState(b.seen(), id)
		all, err := remote.List(t.Context(), b.seen(), "mem://b")
		must(t, err)
		if len(all) > retain || slices.ContainsFunc(all, func(l remote.ListedCheckpoint) bool { return l.Err != nil }) {
			t.Fatalf("unexpected checkpoints: %v", all)
		}
		m.close()
	})
}
