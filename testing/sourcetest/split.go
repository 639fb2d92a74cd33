package sourcetest

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// splitFractions are the split fractions that the checks pass to TrySplit.
var splitFractions = []float64{0, 0.25, 0.5, 0.75, 0.999}

// A resumePoint is a reader position, with the watermark and the number of elements read at that position.
type resumePoint struct {
	split     source.Split
	numRead   int
	watermark model.Timestamp
}

// checkSplit checks resuming and dynamic splitting at every position of a split.
func (c *checker) checkSplit(s source.Split) error {
	r, err := c.openReader(s)
	if err != nil {
		return err
	}
	resumePoints := []resumePoint{{r.Position(), 0, r.watermark}}
	for !r.ended && !r.idle {
		if err := r.readUpTo(len(r.elementsRead) + 1); err != nil {
			return err
		}
		resumePoints = append(resumePoints, resumePoint{r.Position(), len(r.elementsRead), r.watermark})
	}
	if err := r.close(); err != nil {
		return err
	}
	if err := c.checkZeroRead(s); err != nil {
		return err
	}
	for _, p := range resumePoints { // resume only now, to check that later reads did not modify the saved positions
		if err := c.checkResume(p, r.elementsRead); err != nil {
			return fmt.Errorf("resumed after %s: %w", plural.Format(p.numRead, "element"), err)
		}
	}
	if r.newFillFunc != nil {
		if err := c.checkFill(s, r.elementsRead); err != nil {
			return err
		}
	}

	fractions := splitFractions
	if _, canSplit := source.As[source.Splitter](r.untypedReader); !canSplit {
		fractions = fractions[:1] // the reader never receives the fraction
	}
	for _, p := range resumePoints {
		for _, f := range fractions {
			if err := c.checkTrySplit(s, p.numRead, f, r.elementsRead); err != nil {
				return fmt.Errorf("split at fraction %v after %s: %w", f, plural.Format(p.numRead, "element"), err)
			}
		}
	}
	return nil
}

// checkZeroRead checks that a Read with a limit of zero emits no elements.
func (c *checker) checkZeroRead(s source.Split) error {
	r, err := c.openReader(s)
	if err != nil {
		return err
	}
	if err := r.readBatch(0); err != nil {
		return err
	}
	return r.close()
}

// checkResume opens a reader at p and compares the reader's elements with those of the whole split.
func (c *checker) checkResume(p resumePoint, want []element) error {
	r, err := c.openReader(p.split)
	if err != nil {
		return err
	}
	if r.watermark != p.watermark {
		return fmt.Errorf("the watermark is %v, but was %v when the position was taken; store the watermark estimator's state in the position", r.watermark, p.watermark)
	}
	if err := r.readRemaining(); err != nil {
		return err
	}
	if err := checkSameOrder(want[p.numRead:], r.elementsRead); err != nil {
		return err
	}
	return r.close()
}

// checkTrySplit splits s after n elements and checks the primary and the residual against the whole split.
func (c *checker) checkTrySplit(s source.Split, n int, fraction float64, want []element) error {
	r, err := c.openReader(s)
	if err != nil {
		return err
	}
	if err := r.readUpTo(n); err != nil {
		return err
	}
	residual, ok, err := r.trySplit(fraction)
	if err != nil {
		return err
	}
	primaryPosition := r.Position()
	if err := r.readRemaining(); err != nil {
		return fmt.Errorf("reading the primary: %w", err)
	}
	got := slices.Clone(r.elementsRead)
	if ok {
		resumed, err := c.readAll(primaryPosition)
		if err != nil {
			return fmt.Errorf("the primary, resumed: %w", err)
		}
		if err := checkSameOrder(r.elementsRead[n:], resumed); err != nil {
			return fmt.Errorf("the primary, resumed: %w", err)
		}
		residualReader, err := c.openReader(residual)
		if err != nil {
			return fmt.Errorf("the residual: %w", err)
		}
		residualReader.watermark = max(residualReader.watermark, r.watermarkAtLastSplit)
		if err := residualReader.readResidual(); err != nil {
			return fmt.Errorf("the residual: %w", err)
		}
		got = append(got, residualReader.elementsRead...)
		if err := residualReader.close(); err != nil {
			return fmt.Errorf("the residual: %w", err)
		}
	}
	if err := checkSameOrder(want, got); err != nil {
		return fmt.Errorf("comparing the primary followed by the residual with the whole split: %w", err)
	}
	return r.close()
}

// checkRandomSplitAndResume reads all splits, and closes, resumes and splits the readers at random positions.
func (c *checker) checkRandomSplitAndResume(splits []source.Split, want []any) error {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, uint64(len(splits))))
		got, err := c.readRandomly(splits, rng)
		if err == nil {
			err = checkSameElements(want, got)
		}
		if err != nil {
			return fmt.Errorf("split and resumed at random (seed %d): %w", seed, err)
		}
	}
	return nil
}

func (c *checker) readRandomly(splits []source.Split, rng *rand.Rand) (got []any, err error) {
	ids := map[string]bool{}
	for _, s := range splits {
		ids[s.ID] = true
	}
	waiting := slices.Clone(splits)
	for round := 0; len(waiting) > 0; round++ {
		if round > 100*(c.maxElements+len(splits)) || len(got) > 10*c.maxElements {
			return got, fmt.Errorf("reading does not terminate: after %d rounds of reading, %d elements were read and %d splits remain", round, len(got), len(waiting))
		}
		i := rng.IntN(len(waiting))
		s := waiting[i]
		waiting = slices.Delete(waiting, i, i+1)
		r, err := c.openReader(s)
		if err != nil {
			return got, err
		}
		if err := r.readUpTo(rng.IntN(6)); err != nil {
			return got, err
		}
		if rng.IntN(2) == 0 {
			residual, ok, err := r.trySplit(rng.Float64())
			if err != nil {
				return got, err
			}
			if ok && ids[residual.ID] {
				return got, fmt.Errorf("the residual reuses the ID %q of another split", residual.ID)
			}
			if ok {
				ids[residual.ID] = true
				waiting = append(waiting, residual)
			}
		}
		for _, e := range r.elementsRead {
			got = append(got, e.Value)
		}
		if !r.ended && !r.idle {
			waiting = append(waiting, r.Position())
		}
		if err := r.close(); err != nil {
			return got, err
		}
	}
	return got, nil
}
