package transforms

import (
	"encoding/binary"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
)

func TestRoutedKeysHaveTheLowestPrefixOfTheFirstKeyGroup(t *testing.T) {
	router := newSingleTaskRouter(true)
	naive := func(key string) string {
		for n := uint64(0); ; n++ {
			prefixed := string(binary.AppendUvarint(nil, n)) + key
			if backend.KeyGroup(router.hash(&prefixed), backend.DefaultKeyGroups) == 0 {
				return prefixed
			}
		}
	}
	for i := range 1000 {
		key := strings.Repeat(strconv.Itoa(i), i%20)
		if got, want := router.key([]byte(key)), naive(key); got != want {
			t.Fatalf("the key %q is routed as %q, want %q", key, got, want)
		}
	}
}
