package sqltables_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// A change of the shop replaces 17,000 pairs of over 1 kB, which is more than a key group keeps in memory.
func TestALargeChangeOfAJoinOnTheKafkaRunner(t *testing.T) {
	thorough.SkipUnlessFull(t, "its join has a large output")
	const orders = 17_000
	const query = `SELECT 'all', sum(length(name) * n) FROM (
		SELECT s.name, count(DISTINCT o.id) AS n FROM t o JOIN shops s ON o.shop = s.shop GROUP BY s.name)`
	a := application{cluster: newCluster(t)}
	a.createTopic("shops")
	a.views = strings.Replace(a.table("shops", "shop text PRIMARY KEY, name text", ""), "'out'", "'shops'", 1)

	var records []*kgo.Record
	for id := range orders {
		records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, id), Value: []byte(`{"shop": "x", "cents": 1, "items": 1}`)})
	}
	sqljob.Must(t, a.client.ProduceSync(t.Context(), records...).FirstErr())
	setShop := func(value []byte) {
		sqljob.Must(t, a.client.ProduceSync(t.Context(), &kgo.Record{Topic: "shops", Key: []byte("x"), Value: value}).FirstErr())
	}
	rename := func(length int) { setShop(fmt.Appendf(nil, `{"name": %q}`, strings.Repeat("n", length))) }

	// The temporary file is removed at once, so only the time of its directory shows that it has existed.
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	longAgo := time.Unix(1e9, 0)
	sqljob.Must(t, os.Chtimes(temporary, longAgo, longAgo))

	rename(1)
	a.runUntil(query, fmt.Sprintf("all,%d\n", orders))
	rename(2000)
	a.runUntil(query, fmt.Sprintf("all,%d\n", 2000*orders))
	setShop(nil)
	a.runUntil(query, "all,\n")

	info, err := os.Stat(temporary)
	sqljob.Must(t, err)
	if info.ModTime().Equal(longAgo) {
		t.Error("no output has waited in a file")
	}
}
