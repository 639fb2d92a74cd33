package service

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
)

// tableOf returns a table of which no column is used.
func tableOf(columns ...value.Field) *script.Table {
	return &script.Table{Columns: columns, NotNull: make([]bool, len(columns)), Used: make([]bool, len(columns)), Zone: time.UTC}
}

// Each message is decoded twice, because the decoder predicts keys that it has seen.
func TestMessagesBecomeRowsOrErrors(t *testing.T) {
	table := tableOf(value.Field{Name: "user_id", Type: value.BigInt.Type()}, value.Field{Name: "name", Type: value.Text.Type()})
	nested := func(depth int) string {
		return `{"other":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + `}`
	}
	d := NewDecoder(table)
	encode := script.Encoder(table.Columns, table.Zone)
	for _, c := range []struct{ message, want string }{
		{`{"user_id":1,"name":"a"}`, `{"user_id":1,"name":"a"}`},
		{" {\n\"name\" : \"é\\n\" , \"user_id\" : -1 }\n", `{"user_id":-1,"name":"é\n"}`},
		{`{}`, `{"user_id":null,"name":null}`},
		{`{"user_id":null,"name":{"a": 1}}`, `{"user_id":null,"name":"{\"a\": 1}"}`},
		{`{"user\u005fid":"7"}`, `{"user_id":7,`},
		{`{"user_id":"x","user_id":2}`, `{"user_id":2,`},
		{`{"userId":1,"user_id":2,"USERID":3}`, `{"user_id":2,`},
		{`{"userId":1,"USERID":1}`, `{"user_id":1,`},
		{`{"userId":1,"USERID":3}`, `several keys match column user_id; declare it with the exact name, such as "USERID"`},
		{`{"userId":1,"userId":3}`, `several keys match column user_id`},
		{`{"user_id":1.5}`, `column user_id: "1.5" is not a valid bigint`},
		{`{"user_id":1.5,}`, `invalid JSON: invalid character`},
		{`{"user_id":1,"name":"a"} x`, `invalid JSON: invalid character`},
		{`{"user_id":01}`, `invalid JSON: invalid character`},
		{"{\"user_id\":1,\"name\":\"\xff\"}", `the message is not valid UTF-8`},
		{"{\"\xff\":1}", `the message is not valid UTF-8`},
		{"{\"other\":[\"\xff\"]}", `the message is not valid UTF-8`},
		{`[1]`, `"[1]" is not a JSON object`},
		{``, `"" is not a JSON object`},
		{"\x00{}", `the message begins with a zero byte`},
		{nested(9999), `{"user_id":null,`},
		{nested(10000), `invalid JSON:`},
	} {
		for range 2 {
			row, err := d.Decode([]byte(c.message))
			got := fmt.Sprint(err)
			if err == nil {
				got = string(encode(row))
			}
			if !strings.HasPrefix(got, c.want) {
				t.Errorf("%.80q: got %s, want %s", c.message, got, c.want)
			}
		}
	}
}
