package sourcetest

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/millrace/millrace/model/source"
)

// checkConcurrent reads all splits at once, as tasks do: first interleaved in one goroutine, then with one goroutine
// per split, so that the race detector finds state shared between readers.
func (c *checker) checkConcurrent(splits []source.Split, want []any) error {
	got, err := c.readInterleaved(splits)
	if err == nil {
		err = checkSameElements(want, got)
	}
	if err != nil {
		return err
	}
	parts, errs := make([][]element, len(splits)), make([]error, len(splits))
	var readers sync.WaitGroup
	for i, s := range splits {
		readers.Go(func() { parts[i], errs[i] = c.readAll(s) })
	}
	readers.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return checkSameElements(want, elementValues(slices.Concat(parts...)))
}

func (c *checker) readInterleaved(splits []source.Split) (got []any, err error) {
	var open []*checkedReader
	for _, s := range splits {
		r, err := c.openReader(s)
		if err != nil {
			return nil, err
		}
		open = append(open, r)
	}
	rng := rand.New(rand.NewPCG(0, uint64(len(splits))))
	for len(open) > 0 {
		i := rng.IntN(len(open))
		r := open[i]
		if err := r.readUpTo(len(r.elementsRead) + 1 + rng.IntN(3)); err != nil {
			return nil, err
		}
		if r.ended || r.idle {
			if err := r.close(); err != nil {
				return nil, err
			}
			got, open = append(got, elementValues(r.elementsRead)...), slices.Delete(open, i, i+1)
		}
	}
	return got, nil
}

func elementValues(elements []element) (values []any) {
	for _, e := range elements {
		values = append(values, e.Value)
	}
	return values
}
