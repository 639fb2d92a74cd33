package csvio_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/readtest"
)

type sale struct {
	City   string
	Amount float64
}

type sales = csvio.Options[sale]

func TestSavedVariantsGiveTheCleanRows(t *testing.T) {
	for name, content := range map[string]string{
		"title":                  "Sales\ncity,amount\nParis,10\nRome,20\n",
		"padded title":           "Sales,\n,\ncity,amount\nParis,10\nRome,20\n",
		"title with a comma":     "Sales, May\n\ncity,amount\nParis,10\nRome,20\n",
		"title with quotes":      "The \"May\" sales\ncity,amount\nParis,10\nRome,20\n",
		"empty rows":             "city,amount\n,\nParis,10\n, \nRome,20\n,\n",
		"spaces":                 "city, amount\nParis, 10\nRome, 20\n",
		"spaces and quotes":      "amount, \"city\"\n10, \"Paris\"\n20, Rome\n",
		"spaces only in rows":    "amount,city\n10, Paris\n20, Rome\n",
		"title, spaces and rows": "Sales\namount, city\n10, Paris\n, \n20, Rome\n",
	} {
		for _, splits := range []int{1, 9} {
			opts := sales{SingleLineRecords: true, MinSplitBytes: 1}
			got, err := readtest.TryReadAll(csvio.Source(writeInputFile(t, content), opts), splits)
			if fmt.Sprint(got) != "[{Paris 10} {Rome 20}]" || err != nil {
				t.Errorf("%s, %d splits: got %v, %v", name, splits, got, err)
			}
		}
	}
	checkRows(t, "10, Paris\n,\n20, Rome\n", sales{Columns: []string{"amount", "city"}}, "{Paris 10}", "{Rome 20}")
}

func TestRowsAboveTheHeaderAreNotATitle(t *testing.T) {
	checkRows(t, "Paris,10\ncity,amount\nRome,20\n", sales{}, "!set SkipLines to 1")
}

func TestSpacesThatBelongToCellsAreKept(t *testing.T) {
	checkRows(t, "a,b\n1, x\n2,y\n", pairs{}, "{1  x}", "{2 y}")
	checkRows(t, "a,b\n 1, x\n 2, y\n", pairs{}, "{ 1  x}", "{ 2  y}")
	checkRows(t, "a, b\n1, x\n", pairs{KeepSpace: true}, "{1  x}")
	checkRows(t, "a, b\n1, x\n", csvio.Options[struct {
		B string `csv:" b"`
	}]{}, "{ x}")
}

func TestALastLineOfTotalsNeedsAnOption(t *testing.T) {
	const content = "city,amount\nParis,10\nRome,20\nTotal,30\n,\n\n"
	checkRows(t, content, sales{}, "{Paris 10}", "{Rome 20}", "!4: the last line looks like the totals of the other rows; set SkipTotals")
	checkRows(t, content, sales{SkipTotals: true}, "{Paris 10}", "{Rome 20}")
	checkRows(t, content, sales{KeepTotals: true}, "{Paris 10}", "{Rome 20}", "{Total 30}")
	checkRows(t, "city,amount\nParis,10\nTotal,30\nRome,20\n", sales{SkipTotals: true}, "{Paris 10}", "{Total 30}", "{Rome 20}")

	// Many buffers and chunks end at a row with the label, and only the last one is dropped.
	large := writeInputFile(t, "city,amount\n"+strings.Repeat("Total,30\n", 400_000))
	if rows, err := csvio.Rows(large, sales{SkipTotals: true}, 1); len(rows) != 399_999 || err != nil {
		t.Errorf("got %d rows, %v", len(rows), err)
	}
	if rows := readtest.ReadAll(t, csvio.Source(large, sales{SkipTotals: true}), 1); len(rows) != 399_999 {
		t.Errorf("got %d rows from parallel decoding", len(rows))
	}
}

func TestOtherTotalsAreRecognizedByTheirSum(t *testing.T) {
	const rows = "city,amount\nParis,10\nRome,20\n"
	for _, end := range []string{"Gesamtergebnis,30", "Total général,30", "Total general,30", "Total (2 rows),30", "Total,30\n\nExported 2024-05-01,\n"} {
		if _, err := csvio.Rows(writeInputFile(t, rows+end), sales{}, 1); err == nil || !strings.Contains(err.Error(), "set SkipTotals") {
			t.Errorf("%s: got %v", end, err)
		}
		checkRows(t, rows+end, sales{SkipTotals: true}, "{Paris 10}", "{Rome 20}")
	}
	checkRows(t, rows+"Total Recall,1990\n", sales{}, "{Paris 10}", "{Rome 20}", "{Total Recall 1990}")
	checkRows(t, rows+"Ulm,30\n", sales{}, "{Paris 10}", "{Rome 20}", "{Ulm 30}")

	large := "city,amount\n" + strings.Repeat("Paris,1\n", 400_000) + "Total general,400000\n"
	if got := readtest.ReadAll(t, csvio.Source(writeInputFile(t, large), sales{SkipTotals: true, SingleLineRecords: true}), 3); len(got) != 400_000 {
		t.Errorf("got %d rows", len(got))
	}
}

func TestAPeriodThatMaySeparateThousandsNeedsAnOption(t *testing.T) {
	const content = "city;amount\nParis;1.200\nRome;950\n"
	checkRows(t, content, sales{Comma: ';'}, `!f.csv:2:7: column "amount": "1.200" may mean 1200 or have three decimals; set Decimal`)
	checkRows(t, content, sales{Comma: ';', Decimal: ',', Thousands: '.'}, "{Paris 1200}", "{Rome 950}")
	checkRows(t, content, sales{Comma: ';', Decimal: '.'}, "{Paris 1.2}", "{Rome 950}")
	checkRows(t, content+"Ulm;0.5\n", sales{Comma: ';'}, "{Paris 1.2}", "{Rome 950}", "{Ulm 0.5}")
	checkRows(t, "city,amount\nParis,1.200\nRome,950\n", sales{}, "{Paris 1.2}", "{Rome 950}")
}
