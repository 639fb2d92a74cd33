package sketches

import "testing"

func TestATallyEstimatesLikeASketchOfItsValues(t *testing.T) {
	c := CountDistinct[int]().(distinct[int])
	acc, change := c.NewTally()
	from, to := 0, 0 // the tally has each value in this range twice
	for _, size := range []int{0, 1, 70, 7400, 7900, 20_000, 100_000, 30_000, 9000, 5000, 3, 0} {
		for range 2 {
			for v := to; v < to+size; v++ {
				change(&v, 1)
			}
			for v := from; v < to; v++ {
				change(&v, -1)
			}
		}
		from, to = to, to+size

		sketch := c.New()
		for v := from; v < to; v++ {
			sketch = c.Add(sketch, v)
		}
		if got, want := c.Result(*acc.(*Registers)), c.Result(sketch); got != want {
			t.Errorf("%d values: got %d, want %d", size, got, want)
		}
	}
}

// A sketch changes its estimator at about 7,650 values. The exact point depends on the values.
func TestATallyChangesItsEstimatorWhenASketchDoes(t *testing.T) {
	c := CountDistinct[int]().(distinct[int])
	for _, first := range []int{0, 100_000, 200_000} {
		acc, change := c.NewTally()
		sketch := c.New()
		want := map[int]int64{} // by the last value
		check := func(last int) {
			if got := c.Result(*acc.(*Registers)); got != want[last] {
				t.Fatalf("values %d to %d: got %d, want %d", first, last, got, want[last])
			}
		}

		from, to := first+7550, first+7750
		for v := first; v < to; v++ {
			change(&v, 1)
			sketch = c.Add(sketch, v)
			if v >= from {
				want[v] = c.Result(sketch)
				check(v)
			}
		}
		for v := to - 1; v >= from; v-- {
			check(v)
			change(&v, -1)
		}
	}
}
