package sourcetest

import (
	"fmt"
	"math"
	"reflect"

	"github.com/millrace/millrace/model/source"
)

// checkSplitDiscovery checks the methods of source.Growing, if the source implements it. The source gains no splits during the
// check, so checkSplitDiscovery simulates new splits by telling NewSplits that each existing split in turn is unknown.
func (c *checker) checkSplitDiscovery(splits []source.Split) error {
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
		return fmt.Errorf("NewSplits returned %q although all splits are known; it must omit known splits and use stable split IDs", added[0].ID)
	}
	for _, s := range splits {
		known[s.ID] = false
		added, err := list()
		known[s.ID] = true
		switch {
		case err != nil:
			return fmt.Errorf("listing new splits: %w", err)
		case len(added) != 1 || added[0].ID != s.ID:
			return fmt.Errorf("NewSplits returned %d splits, want only the unknown split %q", len(added), s.ID)
		}
		if err := c.checkNewSplit(s, added[0]); err != nil {
			return err
		}
	}
	return nil
}

// checkNewSplit compares a split as returned by Splits with the same split as returned by NewSplits. The NewSplits
// version may start earlier, but must end with all elements of the Splits version.
func (c *checker) checkNewSplit(s, added source.Split) error {
	part, err := c.readAll(s)
	if err != nil {
		return err
	}
	unlimited := *c // lift the element limit, because the NewSplits version may start earlier
	unlimited.maxElements = math.MaxInt
	all, err := unlimited.readAll(added)
	if err != nil {
		return fmt.Errorf("reading the new split %q: %w", added.ID, err)
	}
	before := len(all) - len(part)
	for i, e := range part {
		if before < 0 || !reflect.DeepEqual(e.Value, all[before+i].Value) {
			return fmt.Errorf("the new split %q is not read from its beginning: its %d elements do not include all %d of the split returned by Splits", s.ID, len(all), len(part))
		}
	}
	return nil
}
