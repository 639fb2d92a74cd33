package jsonio_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/jsonio"
)

func TestTimeLayoutAndZone(t *testing.T) {
	type row struct {
		At    time.Time `json:"at"`
		Text  string    `json:"text"`
		Epoch time.Time `json:"epoch" layout:"unixms"`
	}
	opts := jsonio.Options[row]{TimeField: "text", TimeLayout: "02.01.2006 15:04", Zone: time.FixedZone("", 3600)}
	got, err := tryReadRowsUntyped(t, `{"at":"01.03.2024 13:00","text":"01.03.2024 13:00","epoch":1709294400000}`, opts)
	wantEqual(t, err, nil)
	noon := time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC)
	wantEqual(t, got, []row{{noon, "01.03.2024 13:00", noon}})
	wantErrorContaining(t, errorOf(tryReadRowsUntyped(t, "", jsonio.Options[row]{TimeLayout: "dd.MM.yyyy"})), "reference time")
}
