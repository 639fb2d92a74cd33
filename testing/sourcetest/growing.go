package sourcetest

import (
	"fmt"
	"math"
	"reflect"

	"github.com/millrace/millrace/model/source"
)

// growing checks the methods of source.Growing, if the source has them. The source does not grow
// during the check. So each of its splits is once said to be new.
func (c *checker) growing(splits []source.Split) error {
	g, ok := source.As[source.Growing](c.src)
	if !ok || c.src.Bounded() || g.RefreshEvery() <= 0 {
		return nil
	}
	known := map[string]bool{}
	for _, s := range splits {
		known[s.ID] = true
	}
	list := func() ([]source.Split, error) {
		return g.NewSplits(ctx, func(id string) bool { return known[id] })
	}
	switch added, err := list(); {
	case err != nil:
		return fmt.Errorf("listing new splits: %w", err)
	case len(added) > 0:
		return fmt.Errorf("NewSplits returned %q, and all splits are known: it must leave those out, and give a split the same ID each time", added[0].ID)
	}
	for _, s := range splits {
		known[s.ID] = false
		added, err := list()
		known[s.ID] = true
		switch {
		case err != nil:
			return fmt.Errorf("listing new splits: %w", err)
		case len(added) != 1 || added[0].ID != s.ID:
			return fmt.Errorf("NewSplits returned %d splits, and should return one: %q, which is the only one that is not known", len(added), s.ID)
		}
		if err := c.whole(s, added[0]); err != nil {
			return err
		}
	}
	return nil
}

// whole checks that added, which is s as a new split, has at least the elements of s.
func (c *checker) whole(s, added source.Split) error {
	part, err := c.readAll(s)
	if err != nil {
		return err
	}
	unlimited := *c // Splits may begin later, so there may be more elements
	unlimited.most = math.MaxInt
	all, err := unlimited.readAll(added)
	if err != nil {
		return fmt.Errorf("the new split %q: %w", added.ID, err)
	}
	before := len(all) - len(part)
	for i, e := range part {
		if before < 0 || !reflect.DeepEqual(e.Value, all[before+i].Value) {
			return fmt.Errorf("the new split %q is not read from its beginning: it has %d elements, and not all of the %d that it has when Splits returns it", s.ID, len(all), len(part))
		}
	}
	return nil
}
