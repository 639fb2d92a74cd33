package filetable_test

import (
	"strings"
	"testing"
)

// column returns a CSV file whose column v has the given cells, which bars separate.
func column(cells string) files {
	return files{"a.csv": "k;v\na;" + strings.ReplaceAll(cells, "|", "\na;") + "\n"}
}

func TestDisplayedValuesAreReadRight(t *testing.T) {
	for cells, want := range map[string]string{
		"9.50|1'000.00|950.00":                    "9.50,1000.00",
		"9|１２００．５０|950":                           "9,1200.50",
		"9|(7.5)|100":                             "-7.5,100",
		"9|7.5-|100":                              "-7.5,100",
		"9|−7.5|100":                              "-7.5,100",
		"9,5|(1.200,5)|100":                       "-1200.5,100",
		"9|1 000|950":                             "9,1000",
		"9,50|1 000,00|950,00":                    "9.50,1000.00",
		"2024/1/31|2024/10/1|2024/9/1":            "2024-01-31,2024-10-01",
		"31-OCT-2023|01-NOV-2023":                 "2023-10-31,2023-11-01",
		"4 Mar 2024|1 December 2024":              "2024-03-04,2024-12-01",
		"Dec 8, 2022|Sep 26, 2022":                `2022-09-26,2022-12-08`,
		"2/13/2023, 12:33 PM|12/2/2023, 11:57 AM": "2023-02-13 12:33:00,2023-12-02 11:57:00",

		// These are text.
		"612 345 678|699 000 111": "612 345 678,699 000 111",
		"(1)|(2)":                 "(1),(2)",
		"2024.1.2|2024.3.1":       "2024.1.2,2024.3.1",
		"4 Main 2024|5 Main 2024": "4 Main 2024,5 Main 2024",
	} {
		inDirectory(t, column(cells))
		expectQuiet(t, "SELECT min(v), max(v) FROM 'a.csv'", "min,max / "+want)
	}
}

func TestRemediesLoseNoValue(t *testing.T) {
	for _, c := range []struct{ cells, remedy, option, want string }{
		{"9|(5)|100", "set types to 'v numeric'", "types => 'v numeric'", "-5"},
		{"10 000|9 000", "set types to 'v numeric'", "types => 'v numeric'", "9000"},
		{"−1.200|950", "set decimal", "decimal => ','", "-1200"},
		{"9|(7.5)|k.A.|100", "set null_values to 'k.A.'", "null_values => 'k.A.'", "-7.5"},
		{"9|7.5 CR|100.5", "correct those values", "types => 'v text'", "100.5"},
		{"31-OCT-23|01-NOV-23", "set date_order", "date_order => 'dmy'", "2023-10-31"},
		{"4 Mar 2024|open|1 Dec 2024", "set null_values to 'open'", "null_values => 'open'", "2024-03-04"},
	} {
		inDirectory(t, column(c.cells))
		expectError(t, "SELECT min(v) FROM 'a.csv'", c.remedy)
		expectQuiet(t, "SELECT min(v) FROM read_csv('a.csv', "+c.option+")", "min / "+c.want)
	}
}

func TestSpacesGroupDigitsWithOptions(t *testing.T) {
	inDirectory(t, column("9|1 000,00|950"))
	for _, options := range []string{"decimal => ','", "types => 'v numeric'", "decimal => ',', types => 'v numeric'"} {
		expectQuiet(t, "SELECT sum(v) FROM read_csv('a.csv', "+options+")", "sum / 1959.00")
	}
	expectError(t, "SELECT sum(v) FROM read_csv('a.csv', decimal => '.', types => 'v numeric')", "change the column's entry", "set decimal")
}

func TestAMonthNameDoesNotSettleAnotherColumn(t *testing.T) {
	inDirectory(t, files{"a.csv": "k,v\n4 Mar 2024,04/03/2024\n"})
	expectError(t, "SELECT max(v) FROM 'a.csv'", "set date_order")
}

func TestArithmeticNamesAnErrorCell(t *testing.T) {
	inDirectory(t, column("9|#DIV/0!|100"))
	expectError(t, "SELECT sum(v * 2) FROM 'a.csv'", "set null_values to '#DIV/0!'")
	expectQuiet(t, "SELECT sum(v * 2) FROM read_csv('a.csv', null_values => '#DIV/0!')", "sum / 218")
}

func TestDatesInJSONStrings(t *testing.T) {
	lines := func(values string) files {
		return files{"a.jsonl": `{"d":"` + strings.ReplaceAll(values, "|", "\"}\n{\"d\":\"") + `"}`}
	}
	for _, values := range []string{"04.03.2024|31.01.2024", "04/03/2024||31/01/2024", "03/04/2024|01/31/2024", "4 Mar 2024|31 Jan 2024"} {
		inDirectory(t, lines(values))
		expectQuiet(t, "SELECT max(d) FROM 'a.jsonl'", "max / 2024-03-04")
	}

	inDirectory(t, lines("04/03/2024"))
	expectError(t, "SELECT max(d) FROM 'a.jsonl'", "set date_order")
	expectQuiet(t, "SELECT max(d) FROM read_json('a.jsonl', date_order => 'dmy')", "max / 2024-03-04")
	const table = "CREATE TABLE t (d date) WITH (connector = 'file', path = 'a.jsonl'"
	expectError(t, table+"); SELECT d FROM t", "set date_order")
	expectQuiet(t, table+", date_order = 'mdy'); SELECT d FROM t", "d / 2024-04-03")
}

func TestATitleWithACommaAboveText(t *testing.T) {
	for _, above := range []string{"Staff, May\n\nname,city\n", "name,city\n\n"} {
		inDirectory(t, files{"a.csv": above + "Ada,Paris\n"})
		expectQuiet(t, "SELECT * FROM 'a.csv'", "name,city / Ada,Paris")
	}
	inDirectory(t, files{"a.csv": "Staff, May\n\nName,City\nAda,Paris\n"})
	expectError(t, "SELECT * FROM 'a.csv'", "set skip_lines to 2")
	expectQuiet(t, "SELECT * FROM read_csv('a.csv', skip_lines => 2)", "Name,City / Ada,Paris")
}

func TestDoubtfulTextMayBeCopied(t *testing.T) {
	for _, cells := range []string{"8|10|12|XL", "9%|10%"} {
		inDirectory(t, column(cells))
		rows := strings.ReplaceAll(cells, "|", " / a,")
		for _, rest := range []string{"", " WHERE k = 'a'", " ORDER BY k", " LIMIT 9"} {
			expectQuiet(t, "SELECT * FROM 'a.csv'"+rest, "k,v / a,"+rows)
		}
		for _, rest := range []string{" WHERE v > '9'", " ORDER BY v", " ORDER BY 2 LIMIT 1"} {
			expectError(t, "SELECT * FROM 'a.csv'"+rest, "compared as text")
		}
		expectError(t, "SELECT v, greatest(v, '9') FROM 'a.csv'", "compared as text")
		expectError(t, "SELECT max(v) FROM (SELECT * FROM 'a.csv') t", "compared as text")
	}
}

func TestDoubtfulTextMayBeConvertedWithTryCast(t *testing.T) {
	inDirectory(t, column("9|100|20|kg"))
	expectQuiet(t, "SELECT max(try_cast(v AS int)) FROM 'a.csv'", "max / 100")
	expectError(t, "SELECT max(try_cast(v AS int)), max(v) FROM 'a.csv'", "compared as text")
	expectError(t, "SELECT count(*) FILTER (WHERE v > '9') FROM 'a.csv'", "compared as text")
	expectError(t, "SELECT v, count(*) FROM 'a.csv' GROUP BY v", "compared as text")
}
