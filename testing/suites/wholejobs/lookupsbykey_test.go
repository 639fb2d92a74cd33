package wholejobs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/testing/streamtest"
)

var regionsByKey = strings.Replace(regionsOfSales, "lookup_every", "lookup = 'by_key', lookup_every", 1)

func TestALookupByKeyCachesRowsAndMissingKeys(t *testing.T) {
	streamtest.RunJob(t, sqlJob(t, regionsByKey), func(job *streamtest.Job) {
		sales := streamtest.ReplaceSource[string](job, "sales")
		shops := streamtest.ReplaceSource[string](job, "shops")
		regions := streamtest.ReplaceSink[string](job, "regions")
		shops.Add(`{"shop": "a", "region": "north"}`)
		sales.Add(`{"shop": "a"}`, `{"shop": "b"}`)

		// Only the key that is not in the cache has its new row.
		shops.Add(`{"shop": "a", "region": "south"}`, `{"shop": "b", "region": "east"}`, `{"shop": "c", "region": "west"}`)
		job.Elapse(10*time.Minute - time.Second)
		sales.Add(`{"shop": "a"}`, `{"shop": "b"}`, `{"shop": "c"}`)

		job.Elapse(time.Second)
		sales.Add(`{"shop": "a"}`, `{"shop": "b"}`)
		job.Checkpoint()
		regions.Want(t, `{"region":"north"}`, `{"region":null}`,
			`{"region":"north"}`, `{"region":null}`, `{"region":"west"}`,
			`{"region":"south"}`, `{"region":"east"}`)
	}, streamtest.CheckVariations(), streamtest.CheckContracts())
}

func TestALookupByKeyMustBeReplaced(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, sqlJob(t, regionsByKey), func(job *streamtest.Job) {
			streamtest.ReplaceSink[string](job, "regions")
			streamtest.ReplaceSource[string](job, "sales").Add(`{"shop": "a"}`)
		})
	}, `the source "shops" may contact a server`)
}

func TestAnEditAddsASecondLookup(t *testing.T) {
	const (
		regions = `INSERT INTO regions SELECT region FROM sales JOIN shops FOR SYSTEM_TIME AS OF now() s USING (shop);`
		owners  = `INSERT INTO owners SELECT owner FROM sales JOIN staff FOR SYSTEM_TIME AS OF now() s USING (shop);`
		both    = `INSERT INTO regions SELECT region FROM sales JOIN shops FOR SYSTEM_TIME AS OF now() s USING (shop)
			JOIN staff FOR SYSTEM_TIME AS OF now() o ON o.shop = region;`
	)
	for _, kind := range []string{"whole_table", "by_key"} {
		lookup := fmt.Sprintf(` WITH (connector = 'database', driver = 'pgx', url = env('SHOP_URL'), lookup = '%s');`, kind)
		tables := `CREATE TABLE sales (shop text)` + topic + `CREATE TABLE regions (region text)` + database + `CREATE TABLE owners (owner text)` + database +
			`CREATE TABLE shops (shop text, region text)` + lookup + `CREATE TABLE staff (shop text, owner text)` + lookup

		for place, edited := range map[string]string{"after": regions + owners, "before": owners + regions, "in the statement": both} {
			t.Run(kind+"/"+place, func(t *testing.T) {
				streamtest.RunJob(t, sqlJob(t, tables+regions), func(job *streamtest.Job) {
					sales := streamtest.ReplaceSource[string](job, "sales")
					results := streamtest.ReplaceSink[string](job, "regions")
					streamtest.ReplaceSource[string](job, "shops").Add(`{"shop": "a", "region": "north"}`)
					sales.Add(`{"shop": "a"}`)

					staff := streamtest.ReplaceSource[string](job, "staff")
					var added *streamtest.Sink[string]
					if edited != both {
						added = streamtest.ReplaceSink[string](job, "owners")
					}
					job.Upgrade(sqlJob(t, tables+edited))
					staff.Add(`{"shop": "a", "owner": "ann"}`, `{"shop": "north", "owner": "bob"}`)
					sales.Add(`{"shop": "a"}`)
					job.Checkpoint()
					results.Want(t, `{"region":"north"}`, `{"region":"north"}`)
					if added != nil {
						added.Want(t, `{"owner":"ann"}`)
					}
				})
			})
		}
	}
}
