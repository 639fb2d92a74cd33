// Package browser drives headless Chromium for web page tests.
//
// It uses the DevTools protocol over a pipe, so it needs no driver or port. Methods fail the test on error and must
// be called from the test's goroutine.
package browser

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// timeout bounds each command and wait, so that tests do not hang.
const timeout = time.Minute

// A Browser is a Chromium process with one tab.
type Browser struct {
	t             testing.TB
	commandPipe   *os.File
	responsePipe  *os.File
	responses     *bufio.Reader
	lastCommandID int
	session       string
	pageLoaded    bool
	errors        []string
}

// Open starts Chromium and stops it when the test ends. It skips the test unless MILLRACE_BROWSER is set and
// Chromium is on PATH or named by MILLRACE_CHROMIUM.
func Open(t testing.TB) *Browser {
	t.Helper()
	program := findChromium(t)
	theirCommands, commands, err := os.Pipe()
	must(t, err)
	responses, theirAnswers, err := os.Pipe()
	must(t, err)
	profile, err := os.MkdirTemp("", "chromium") // not t.TempDir: child processes may still write after Chromium exits
	must(t, err)
	cmd := exec.Command(program, "--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--user-data-dir="+profile)
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // required when running as root
	}
	cmd.ExtraFiles = []*os.File{theirCommands, theirAnswers}
	must(t, cmd.Start())
	theirCommands.Close()
	theirAnswers.Close()
	t.Cleanup(func() {
		commands.Close() // Chromium exits when the pipe closes
		kill := time.AfterFunc(5*time.Second, func() { cmd.Process.Kill() })
		cmd.Wait()
		kill.Stop()
		responses.Close()
		os.RemoveAll(profile)
	})
	b := &Browser{t: t, commandPipe: commands, responsePipe: responses, responses: bufio.NewReader(responses)}
	var tab struct{ TargetID, SessionID string }
	b.Call("Target.createTarget", jsonObject{"url": "about:blank"}, &tab)
	b.Call("Target.attachToTarget", jsonObject{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.Call(domain+".enable", nil, nil)
	}
	return b
}

func findChromium(t testing.TB) string {
	t.Helper()
	if os.Getenv("MILLRACE_BROWSER") == "" {
		t.Skip("set MILLRACE_BROWSER=1 to test in Chromium")
	}
	if program := os.Getenv("MILLRACE_CHROMIUM"); program != "" {
		return program
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if program, err := exec.LookPath(name); err == nil {
			return program
		}
	}
	t.Skip("put chromium on PATH, or name it in MILLRACE_CHROMIUM")
	return ""
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("browser: %v", err)
	}
}

type jsonObject = map[string]any

type devToolsMessage struct {
	ID             int
	Method         string
	Params, Result json.RawMessage
	Error          *struct{ Message string }
}

// Call sends a DevTools protocol command. If result is not nil, Call decodes the response into it.
func (b *Browser) Call(method string, params map[string]any, result any) {
	b.t.Helper()
	b.lastCommandID++
	command, err := json.Marshal(struct {
		ID      int        `json:"id"`
		Method  string     `json:"method"`
		Params  jsonObject `json:"params,omitempty"`
		Session string     `json:"sessionId,omitempty"`
	}{b.lastCommandID, method, params, b.session})
	must(b.t, err)
	_, err = b.commandPipe.Write(append(command, 0))
	must(b.t, err)
	m := b.readMessage()
	for m.ID != b.lastCommandID {
		m = b.readMessage()
	}
	if m.Error != nil {
		b.t.Fatalf("browser: %s: %s", method, m.Error.Message)
	}
	if result != nil {
		must(b.t, json.Unmarshal(m.Result, result))
	}
}

// readMessage reads a message, recording page load and error events.
func (b *Browser) readMessage() (m devToolsMessage) {
	b.t.Helper()
	b.responsePipe.SetReadDeadline(time.Now().Add(timeout))
	data, err := b.responses.ReadBytes(0)
	must(b.t, err)
	must(b.t, json.Unmarshal(data[:len(data)-1], &m))
	var event struct {
		Type  string
		Entry struct{ Level string }
	}
	json.Unmarshal(m.Params, &event) // other events have different shapes
	switch {
	case m.Method == "Page.loadEventFired":
		b.pageLoaded = true
	case m.Method == "Runtime.exceptionThrown",
		m.Method == "Runtime.consoleAPICalled" && event.Type == "error",
		m.Method == "Log.entryAdded" && event.Entry.Level == "error":
		b.errors = append(b.errors, string(m.Params))
	}
	return m
}

// Navigate loads a page.
func (b *Browser) Navigate(url string) {
	b.t.Helper()
	b.pageLoaded = false
	var result struct{ ErrorText string }
	b.Call("Page.navigate", jsonObject{"url": url}, &result)
	if result.ErrorText != "" {
		b.t.Fatalf("browser: %s: %s", url, result.ErrorText)
	}
	for !b.pageLoaded {
		b.readMessage()
	}
}

// Eval evaluates a JavaScript expression in the page and, if the value is a promise, awaits it. If result is not nil,
// Eval decodes the value into it.
func (b *Browser) Eval(expression string, result any) {
	b.t.Helper()
	var response struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	b.Call("Runtime.evaluate", jsonObject{"expression": expression, "returnByValue": true, "awaitPromise": true}, &response)
	if response.ExceptionDetails != nil {
		b.t.Fatalf("browser: %s\npage errors: %v", response.ExceptionDetails.Exception.Description, b.errors)
	}
	if result != nil {
		must(b.t, json.Unmarshal(response.Result.Value, result))
	}
}

// Text returns the page's visible text.
func (b *Browser) Text() (text string) {
	b.t.Helper()
	b.Eval("document.body.innerText", &text)
	return text
}

// WaitUntil blocks until the JavaScript expression condition is true.
func (b *Browser) WaitUntil(condition string) {
	b.t.Helper()
	b.Eval(fmt.Sprintf(`new Promise((resolve, reject) => {
		const check = () => (%s) ? resolve() : requestAnimationFrame(check);
		setTimeout(() => reject(new Error("timed out waiting for " + %s + " in:\n" + document.body.innerText)), %d);
		check();
	})`, condition, quoteJSString(condition), (timeout/2).Milliseconds()), nil)
}

// WaitForText waits until the page's visible text contains the given string.
func (b *Browser) WaitForText(text string) {
	b.t.Helper()
	b.WaitUntil("document.body.innerText.includes(" + quoteJSString(text) + ")")
}

func quoteJSString(s string) string {
	quoted, _ := json.Marshal(s) // cannot fail for a string
	return string(quoted)
}

// PressKey presses "Tab", "Enter" or a single-character key.
func (b *Browser) PressKey(key string) {
	b.t.Helper()
	keyDown := jsonObject{"type": "keyDown", "key": key, "text": key}
	switch key {
	case "Tab":
		keyDown["text"], keyDown["windowsVirtualKeyCode"] = "", 9
	case "Enter":
		keyDown["text"], keyDown["windowsVirtualKeyCode"] = "\r", 13
	}
	b.Call("Input.dispatchKeyEvent", keyDown, nil)
	b.Call("Input.dispatchKeyEvent", jsonObject{"type": "keyUp", "key": key}, nil)
}

// Resize sets the viewport width in pixels and the color scheme, "light" or "dark", and waits for the page to
// redraw.
func (b *Browser) Resize(width int, scheme string) {
	b.t.Helper()
	b.Call("Emulation.setEmulatedMedia", jsonObject{"features": []jsonObject{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
	b.setViewport(width, 900)
}

func (b *Browser) setViewport(width, height int) {
	b.t.Helper()
	b.Call("Emulation.setDeviceMetricsOverride", jsonObject{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.Eval("new Promise(drawn => requestAnimationFrame(() => requestAnimationFrame(() => drawn())))", nil)
}

// Screenshot resizes the viewport and writes the whole page to a PNG file.
func (b *Browser) Screenshot(file string, width int, scheme string) {
	b.t.Helper()
	b.Resize(width, scheme)
	var height int
	b.Eval("document.documentElement.scrollHeight", &height)
	b.setViewport(width, height)
	var screenshot struct{ Data []byte }
	b.Call("Page.captureScreenshot", nil, &screenshot)
	must(b.t, os.MkdirAll(filepath.Dir(file), 0o777))
	must(b.t, os.WriteFile(file, screenshot.Data, 0o666))
}

// Errors returns the console errors since the last call: exceptions, failed requests and security policy violations.
func (b *Browser) Errors() []string {
	b.t.Helper()
	b.Eval("0", nil) // events are read only during a command
	errors := b.errors
	b.errors = nil
	return errors
}
