package streamsql_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
)

// planOnly adds a script to a pipeline, and returns the planner's warnings and the construction error.
func planOnly(t *testing.T, sql string) (warnings string, err error) {
	j := newScriptJob(t)
	j.unread = map[string]bool{}
	var p model.Pipeline
	streamsql.Script(&p, j.tables+sql, j.connector)
	for _, n := range p.Nodes() {
		if o := plan.OperatorOf(n); o != nil {
			warnings += strings.Join(o.Cautions, "\n")
		}
	}
	return warnings, p.Err()
}

func TestKeysThatFollowTheTimeOfAStream(t *testing.T) {
	const (
		rejected = "would grow forever"
		always   = "grows as time passes"
		daily    = "grows with each day"
	)
	for key, want := range map[string]string{
		"at":                                  rejected,
		"date_trunc('hour', at)":              rejected,
		"to_timestamp(cents)":                 rejected,
		"at::text":                            always,
		"shop || at::text":                    always,
		"floor(extract(epoch FROM at) / 60)":  always,
		"to_char(at, 'YYYY-MM-DD HH24:MI')":   always,
		"date_trunc('month', at)":             daily,
		"date_trunc('day', at)::text":         daily,
		"at::date":                            daily,
		"to_char(at, 'YYYY-MM')":              daily,
		"shop":                                "",
		"extract(hour FROM at)":               "",
		"to_char(at, 'Day')":                  "",
		"extract(epoch FROM at)::bigint % 60": "",
	} {
		for _, query := range []string{
			"SELECT count(*)::text FROM a GROUP BY " + key,
			"SELECT k::text FROM (SELECT DISTINCT " + key + " AS k FROM a) d",
			"SELECT count(*)::text FROM (SELECT " + key + " AS k FROM a) d GROUP BY k",
		} {
			got, err := planOnly(t, "INSERT INTO out "+query)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s\ngot %q, want %q", query, got, want)
			}

			got, err = planOnly(t, "SET allow_unbounded_state = true; INSERT INTO out "+query)
			if got != "" || err != nil {
				t.Errorf("%s\nwith unbounded state, got %q and error %v", query, got, err)
			}
		}
	}
}

func TestATemporalJoinDoesNotCompareALocalTimeWithAnInstant(t *testing.T) {
	script := func(zone, eventTime string) string {
		return "SET timezone = '" + zone + `';
			CREATE TABLE local (id bigint, shop text, cents bigint, ts timestamp, at AS ts AT TIME ZONE 'Europe/Berlin',
				WATERMARK FOR ` + eventTime + " AS " + eventTime + `) WITH (connector = 'log');
			INSERT INTO out SELECT t.shop FROM local JOIN t FOR SYSTEM_TIME AS OF local.` + eventTime + " ON t.id = local.id"
	}
	_, err := planOnly(t, script("Europe/Berlin", "ts"))
	if err == nil || !strings.Contains(err.Error(), "at AS ts AT TIME ZONE 'Europe/Berlin'") {
		t.Errorf("the error is %v", err)
	}
	if _, err := planOnly(t, script("UTC", "ts")); err != nil {
		t.Error(err)
	}
}

func TestAPathAsTheKeyOfAJSONValueIsAWarning(t *testing.T) {
	got, err := planOnly(t, `INSERT INTO out SELECT shop::jsonb ->> '$.os' FROM a; INSERT INTO other SELECT shop::jsonb #>> '{$.os}' FROM b`)
	if err != nil || strings.Count(got, "takes one key, not a path; write #>> '{os}'") != 1 {
		t.Errorf("got %q and error %v", got, err)
	}
}
