package engine

import (
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
)

func TestTaskStateIsStoredUnderAnOwnedKeyGroup(t *testing.T) {
	for _, groups := range []int{1, 3, 7, 128, 1000} {
		for of := 1; of <= 5; of++ {
			for i := range of {
				c := Config{Index: i, Of: of, KeyGroups: groups}
				g := c.firstKeyGroup()
				if owner := backend.OwnerOfGroup(g, groups, of); owner != i && groups >= of {
					t.Errorf("with %d tasks, the state of task %d is stored under key group %d of %d, which belongs to task %d", of, i, g, groups, owner)
				}
			}
		}
	}
}
