package millrace

import (
	"bufio"
	"bytes"
	"flag"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/transforms"
)

func publishes(p *model.Pipeline) error {
	queries.Publish(transforms.Create(p, model.KVOf("a/b", 7)), "sevens")
	transforms.Read(p, endlessTickSource{false, func() {}})
	return nil
}

func TestAProgramServesItsStatusToThoseWithTheToken(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	signals, code := make(chan os.Signal, 1), make(chan int, 1)
	stderr, log := io.Pipe()
	go func() {
		notify := func() (<-chan os.Signal, func()) { return signals, func() {} }
		code <- Program{Build: publishes, Flags: flag.NewFlagSet("prog", flag.ContinueOnError)}.run([]string{"-status", "127.0.0.1:0", "-status-token-file", token}, notify, io.Discard, log)
		log.Close()
	}()
	url, lines := "", bufio.NewScanner(stderr)
	for url == "" && lines.Scan() {
		url = regexp.MustCompile(`http://[0-9.:]+/`).FindString(lines.Text())
	}
	go io.Copy(io.Discard, stderr)
	get := func(path, token string) (int, string) {
		req, _ := http.NewRequestWithContext(t.Context(), "GET", url+path, nil)
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(body)
	}
	for path, want := range map[string]int{"": 401, "report": 401, "tables/sevens": 401, "healthz": 200, "metrics": 200} {
		if got, body := get(path, "wrong"); got != want {
			t.Errorf("/%s gives %d, want %d: %s", path, got, want, body)
		}
	}
	status, body := get("tables/sevens/a%2Fb", "sesame")
	for status == http.StatusNotFound && strings.Contains(body, "watermark") { // until the row is there
		status, body = get("tables/sevens/a%2Fb", "sesame")
	}
	if !strings.Contains(strings.Join(strings.Fields(body), ""), `"key":"a/b","value":7`) {
		t.Errorf("%d: %s", status, body)
	}
	signals <- os.Interrupt
	if c := <-code; c != ExitOK {
		t.Errorf("exit code %d", c)
	}
}

func TestJobKeepsItsAddressUntilItEnds(t *testing.T) {
	var p model.Pipeline
	_ = publishes(&p)
	var log bytes.Buffer
	job, err := Start(t.Context(), &p, Options{Status: "127.0.0.1:0", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := queries.Named[string, int]("sevens").First(t.Context(), job, 1); err != nil {
		t.Error(err)
	}
	job.Stop()
	_, _ = job.Wait()
	if conn, err := net.Dial("tcp", regexp.MustCompile(`127[0-9.:]+`).FindString(log.String())); err == nil {
		conn.Close()
		t.Error("the address still answers")
	}
}

func TestWrongFlagsOfOperationStartNothing(t *testing.T) {
	for args, want := range map[string]string{
		"-status 0.0.0.0:0":                       "-status-token-file",
		"-status 8080":                            "invalid address",
		"-status-token-file nowhere":              "nowhere",
		"-quarantine-after 3":                     "-quarantine-after needs -state-dir",
		"-strict":                                 "-strict requires -plan-diff",
		"-stop-timeout soon":                      "must be a duration",
		"-runner distributed -quarantine-after 2": "does not support -quarantine-after",
		"-runner distributed -work -status :0":    "no status of its own",
	} {
		if got := main_(t, sums, nil, strings.Fields(args)...); got.code != ExitUsage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", args, got.code, ExitUsage, want, got.stderr)
		}
	}
}

func TestStrictDiffRequiresACheckpoint(t *testing.T) {
	args := []string{"-plan-diff", "-state-dir", filepath.Join(t.TempDir(), "mistyped")}
	if lax, strict := main_(t, sums, nil, args...), main_(t, sums, nil, append(args, "-strict")...); lax.code != ExitOK || strict.code != ExitFailed {
		t.Errorf("%+v\n%+v", lax, strict)
	}
}

func TestAProgramKeepsItsFlagsWhoseNamesMainGotLater(t *testing.T) {
	run := func(args ...string) (status, strict, stderr string, code int) {
		var out bytes.Buffer
		fs := flag.NewFlagSet("prog", flag.ContinueOnError)
		fs.SetOutput(&out)
		fs.StringVar(&status, "status", "", "the status of the orders")
		fs.StringVar(&strict, "strict", "very", "how strict the check is")
		code = Program{Build: sums, Flags: fs}.run(args, func() (<-chan os.Signal, func()) { return nil, func() {} }, &out, &out)
		return status, strict, out.String(), code
	}
	if status, strict, log, code := run("-status", "paid"); status != "paid" || strict != "very" || code != ExitOK || strings.Contains(log, "served") {
		t.Errorf("%q, %q, exit code %d:\n%s", status, strict, code, log)
	}
	if status, _, log, code := run("-status", "paid", "-millrace-status", "127.0.0.1:0"); status != "paid" || code != ExitOK || !strings.Contains(log, "served") {
		t.Errorf("%q, exit code %d:\n%s", status, code, log)
	}
	if _, _, log, code := run("command", "-quarantine-after", "x"); code != ExitUsage || !strings.Contains(log, "-quarantine-after comes after") {
		t.Errorf("exit code %d:\n%s", code, log)
	}
	if _, _, usage, _ := run("-h"); !strings.Contains(usage, "-millrace-status address") || !strings.Contains(usage, "-stop-timeout duration") {
		t.Error(usage)
	}
}
