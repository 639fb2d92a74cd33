package buckettest

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/remote"
)

// denyReads makes b list the matching objects, but report them as missing when they are read. Google Cloud Storage behaves
// this way if the caller lacks read permission.
func denyReads(b *bucket, name func(string) bool) {
	b.before = func(op, object string) (error, bool) {
		if op == "open" && name(object) {
			return fmt.Errorf("object %s: %w", object, fs.ErrNotExist), false
		}
		return nil, false
	}
}

func TestASavepointThatCannotBeReadStays(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 1)
	must(t, m.ship(s, m.checkpoint("before-v2", sampleChanges(5, 1))))
	savepoint := func(name string) bool { return strings.HasSuffix(name, "-before-v2") }
	list := b.names(t, "checkpoints/")[0]
	whole := b.content(t, list)
	for _, hurt := range []func(){
		func() { denyReads(b, savepoint) },
		func() { b.replace(t, list, []byte("<html>Log in first</html>")) }, // simulates a proxy's response
	} {
		hurt()
		for i := range 3 {
			must(t, m.ship(s, m.checkpoint("", sampleChanges(5, i+2))))
			if m.removing == nil || !strings.Contains(m.removing.Error(), "before-v2") {
				t.Errorf("removing old checkpoints: %v", m.removing)
			}
		}
		b.before = nil
		b.replace(t, list, whole)
		r, id, err := restoreMachine(t, b, "before-v2", nil)
		must(t, err)
		if id != 1 {
			t.Errorf("restored checkpoint %d", id)
		}
		r.close()
	}
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 9))))
	must(t, m.removing)
	wantNoOrphanObjects(t, b, 2)
}

// Falling back to an older checkpoint would duplicate results.
func TestUnreadableCheckpointIsNotSkipped(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	s := m.shipper(b, 2)
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 1))))
	older := map[string]bool{}
	for _, name := range b.names(t, "") {
		older[name] = true
	}
	must(t, m.ship(s, m.checkpoint("", sampleChanges(5, 2))))
	for _, name := range b.names(t, "") {
		if older[name] {
			continue
		}
		denyReads(b, func(n string) bool { return n == name })
		r, id, err := restoreMachine(t, b, "", nil)
		if err == nil {
			t.Errorf("without %s, resumed from checkpoint %d", name, id)
			r.close()
		} else if remote.IsCorrupt(err) || !strings.Contains(err.Error(), "exists but cannot be read") {
			t.Errorf("without %s: %v", name, err)
		}
	}
}

func TestAPrefixWhoseOwnerCannotBeReadIsNotTaken(t *testing.T) {
	b, m := newBucket(), newMachine(t)
	defer m.close()
	must(t, m.ship(m.shipper(b, 1), m.checkpoint("", sampleChanges(5, 1))))
	denyReads(b, func(name string) bool { return name == "MILLRACE" })
	err := m.ship(m.shipper(b, 1), m.checkpoint("", sampleChanges(5, 2)))
	if err == nil || remote.IsPermanent(err) || !strings.Contains(err.Error(), "exists but cannot be read") {
		t.Errorf("uploading to the bucket: %v", err)
	}
	if _, err := remote.SequenceID(t.Context(), b, "mem://b"); err == nil {
		t.Error("the bucket appears to have no owner")
	}
}
