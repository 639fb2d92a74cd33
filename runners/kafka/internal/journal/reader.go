package journal

import (
	"encoding/binary"
	"fmt"
)

// Saved is what a log says.
type Saved struct {
	Values Values
	// Step is the number of the last step, or 0.
	Step uint64
	// Whole is the size of the last snapshot, and Since that of the steps after it.
	Whole, Since int
	// Begin is the offset of the first record that is still needed.
	Begin int64
}

// A Reader reads the committed records of a log, in order. It may go on after Saved was called, if nobody has
// changed the values. The zero Reader is at the beginning.
type Reader struct {
	saved Saved
	// lacks is the first step that is missing, or 0. A snapshot may still make up for it.
	lacks    uint64
	step     parts
	snapshot parts
	begin    int64   // of that snapshot
	later    []Entry // of the steps after it
}

// parts collects the records of an entry.
type parts struct {
	step, next uint64 // step is 0 if none are expected
	entry      Entry
}

type key struct {
	kind           byte
	step, part, of uint64
}

func parseKey(b []byte) (k key, err error) {
	switch {
	case len(b) > 0 && b[0] > Format && b[0] < ' ': // a text is no format
		return k, ErrNewer
	case len(b) < 2 || b[0] != Format || b[1] > ofSnapshot:
		return k, fmt.Errorf("%w: something else has written to it", ErrDamaged)
	}
	k.kind, b = b[1], b[2:]
	for _, to := range []*uint64{&k.step, &k.part, &k.of} {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return k, fmt.Errorf("%w: a key cannot be read", ErrDamaged)
		}
		*to, b = v, b[n:]
	}
	return k, nil
}

// add adds a record, and returns the entry if that was its last one. Records whose beginning was deleted are passed over.
func (p *parts) add(k key, value []byte) (e Entry, whole bool) {
	if k.part == 0 {
		*p = parts{step: k.step}
	}
	if p.step != k.step || p.next != k.part {
		return nil, false
	}
	if left := k.of - k.part; k.part == 1 && left < 1<<15 { // so that a large one is not copied again and again
		p.entry = append(make(Entry, 0, int(k.of)*MostBytes), p.entry...)
	}
	p.entry = append(p.entry, value...)
	if p.next++; p.next < k.of {
		return nil, false
	}
	e, *p = p.entry, parts{}
	return e, true
}

// Take takes the record at an offset.
func (r *Reader) Take(offset int64, rec Record) error {
	k, err := parseKey(rec.Key)
	if err != nil {
		return fmt.Errorf("at offset %d: %w", offset, err)
	}
	if r.saved.Values == nil {
		r.saved.Values = Values{}
	}
	if k.kind == ofSnapshot {
		return r.takeSnapshot(offset, k, rec.Value)
	}
	e, whole := r.step.add(k, rec.Value)
	if !whole {
		return nil
	}
	if r.snapshot.step != 0 {
		if k.step != r.snapshot.step+uint64(len(r.later))+1 {
			r.snapshot, r.later = parts{}, nil // it would not make up for this gap
		} else {
			r.later = append(r.later, e)
		}
	}
	switch {
	case k.step <= r.saved.Step:
		return fmt.Errorf("at offset %d: %w: it has step %d twice, so two members have worked on the key group at once", offset, ErrDamaged, k.step)
	case r.lacks == 0 && k.step > r.saved.Step+1:
		r.lacks = r.saved.Step + 1
	}
	return r.apply(k.step, e)
}

func (r *Reader) apply(step uint64, e Entry) error {
	r.saved.Step = step
	r.saved.Since += len(e)
	return r.saved.Values.apply(e)
}

func (r *Reader) takeSnapshot(offset int64, k key, value []byte) error {
	if k.part == 0 { // an earlier one may have lost its writer
		r.begin, r.later = offset, nil
	}
	if r.lacks == 0 && k.step > r.saved.Step {
		r.lacks = r.saved.Step + 1
	}
	e, whole := r.snapshot.add(k, value)
	if !whole {
		return nil
	}
	later := r.later
	r.saved, r.lacks, r.later = Saved{Values: Values{}, Step: k.step, Whole: len(e), Begin: r.begin}, 0, nil
	if err := r.saved.Values.apply(e); err != nil {
		return err
	}
	for _, e := range later {
		if err := r.apply(r.saved.Step+1, e); err != nil {
			return err
		}
	}
	return nil
}

// Saved returns what the records so far say.
func (r *Reader) Saved() (Saved, error) {
	if r.lacks != 0 {
		return Saved{}, fmt.Errorf("%w: step %d is missing, so something has deleted records of it", ErrDamaged, r.lacks)
	}
	return r.saved, nil
}
