package jsondecode

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func wantDecoding(t *testing.T, d *Decoder, row reflect.Type, record, want string) {
	t.Helper()
	err := d.Decode([]byte(record), reflect.New(row).Interface())
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%v from %s: got %v, want %q", row, record, err, want)
	}
}

func TestOnlyAnEvidentMisspellingIsInvalid(t *testing.T) {
	type flat struct {
		ID     int `json:"id"`
		UserID int `json:"user_id"`
	}
	type withList struct {
		flat
		List []int `json:"list"`
	}
	type withInterface struct {
		flat
		Any any `json:"any"`
	}
	type optional struct {
		UserID int `json:"user_id,omitempty"`
	}
	records := map[string]string{
		`{"id":1,"userId":1}`: `"userId"`, `{"id":1,"uesr_id":1}`: "omitempty", `{"id":1,"users_id":1}`: `field "user_id"`, `{"id":1,"user-id":1}`: "UserID",
		`{"schema":{},"payload":{}}`: "schemas.enable",

		`{}`: "", `{"id":1}`: "", `{"name":1}`: "", `{"id":1,"user_ip":1}`: "", `{"id":1,"user_ids":[]}`: "", `{"id":1,"user_id2":1}`: "",
		`{"userId":1,"user_id":0}`: "", `{"userId":1,"USER_ID":null}`: "", `{"id":1,"schema":1,"payload":1}`: "",
	}
	for record, want := range records {
		for _, row := range []reflect.Type{reflect.TypeFor[flat](), reflect.TypeFor[withList](), reflect.TypeFor[withInterface]()} {
			// The decoder learns the keys of its first record, which must not change its decision.
			for _, first := range []string{`{"id":1,"user_id":1}`, `{"id":1,"userId":1,"user_id":1}`} {
				d := New(row, Options{})
				wantDecoding(t, d, row, first, "")
				wantDecoding(t, d, row, record, want)
			}
		}
		remedy := reflect.TypeFor[optional]()
		wantDecoding(t, New(remedy, Options{}), remedy, record, "")
	}

	nested := reflect.TypeFor[struct{ Rows map[string][]*flat }]()
	wantDecoding(t, New(nested, Options{}), nested, `{"Rows":{"a":[null,{"id":1,"user_id":1},{"id":1,"userId":1}]}}`, `field "Rows.user_id"`)
}

func TestAUnixTimeInTheWrongUnitIsInvalid(t *testing.T) {
	row := reflect.TypeFor[struct{ At time.Time }]()
	millis := NewMessageDecoder(row, "unixms", nil, 0)
	wantDecoding(t, millis, row, `{"At":1709294400}`, `use the layout "unix"`)
	wantDecoding(t, NewMessageDecoder(row, "unix", nil, 0), row, `{"At":1709294400}`, "")

	const birthday = "1728000000" // 21 January 1970
	for _, number := range []string{"0", "5000", "-1709294400", "1709294400000", birthday} {
		wantDecoding(t, millis, row, `{"At":`+number+`}`, "")
	}
}

func TestOnlyATypingErrorResemblesAName(t *testing.T) {
	for names, want := range map[[2]string]bool{
		{"amount", "amuont"}: true, {"amount", "ammount"}: true, {"amount", "amounts"}: true, {"amount", "mount"}: true,
		{"amount", "amount"}: false, {"userid", "userip"}: false, {"note", "name"}: false, {"id", "uid"}: false,
		{"address", "address2"}: false, {"line12", "line21"}: false, {"amount", "amountdue"}: false,
	} {
		if IsTypo(names[0], names[1]) != want || IsTypo(names[1], names[0]) != want {
			t.Errorf("%q: want %t", names, want)
		}
	}
}
