package httpio

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/message"
)

// maxEvents limits the events of a request, because each needs memory however small it is.
const maxEvents = 100_000

// parseMessages appends the messages of a request to the given slice. Each message gets the given ID, except for
// CloudEvents, which carry their own IDs.
func (e *Endpoint) parseMessages(list []message.Message, r *http.Request, id string, body []byte) ([]message.Message, *rejection) {
	m := message.Message{ID: id, Topic: r.URL.Path, Data: body}
	for _, name := range e.opts.Headers {
		if values := r.Header.Values(name); values != nil {
			if m.Attributes == nil {
				m.Attributes = map[string]string{}
			}
			m.Attributes[name] = strings.Join(values, ", ")
		}
	}
	media, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	media = strings.ToLower(strings.TrimSpace(media))
	structured := strings.HasPrefix(media, "application/cloudevents")
	switch {
	case e.opts.Raw:
		return append(list, m), nil
	case !structured && r.Header.Get("Ce-Specversion") != "":
		rejected := applyCloudEventContext(&m, binaryCloudEventAttributes(r.Header))
		return append(list, m), rejected
	// A form content type is parsed as JSON too, because curl -d sends that content type by default.
	case !structured && media != "" && media != "text/plain" && media != "application/x-www-form-urlencoded" && !strings.Contains(media, "json"):
		return append(list, m), nil
	}
	if media == "application/x-www-form-urlencoded" && bytes.HasPrefix(body, []byte("payload=")) { // as GitHub and Slack send
		if form, err := url.ParseQuery(string(body)); err == nil && len(form) == 1 && len(form["payload"]) == 1 {
			m.Data = []byte(form.Get("payload"))
		}
	}
	list, rejected := splitJSON(list, m, strings.Contains(media, "ndjson") || strings.Contains(media, "jsonl"))
	for i := 0; structured && rejected == nil && i < len(list); i++ {
		if rejected = unwrapCloudEvent(&list[i]); rejected != nil {
			rejected.reason = "event " + strconv.Itoa(i+1) + ": " + rejected.reason
		}
	}
	return list, rejected
}

// splitJSON appends one message for each JSON value in m.Data, copying the other fields from m. If the only value is an
// array, each element is a message, unless the data is declared to be JSON lines.
func splitJSON(list []message.Message, m message.Message, lines bool) ([]message.Message, *rejection) {
	whole, before := m, len(list)
	b := bytes.TrimPrefix(m.Data, []byte("\uFEFF"))
	invalid := func(i int) *rejection {
		line := 1 + bytes.Count(b[:i], []byte("\n"))
		return newRejection(http.StatusBadRequest, "invalid JSON in line %d, at byte %d of the body; no event was stored", line, i)
	}
	for i, inArray, first := jsondecode.SkipSpace(b, 0), false, true; i < len(b) || inArray; first = false {
		if !inArray && !lines && !first { // the body has several values, so its arrays are events
			return splitJSON(list[:before], whole, true)
		}
		if !inArray && !lines && b[i] == '[' {
			if i = jsondecode.SkipSpace(b, i+1); i < len(b) && b[i] == ']' {
				i = jsondecode.SkipSpace(b, i+1)
				continue
			}
			inArray = true
		}
		end, ok := jsondecode.Skip(b, i)
		if !ok {
			return list, invalid(end)
		}
		if len(list) == maxEvents {
			return list, newRejection(http.StatusRequestEntityTooLarge, "the body has more than %d events; send smaller batches", maxEvents)
		}
		m.Data = b[i:end]
		list, i = append(list, m), jsondecode.SkipSpace(b, end)
		switch {
		case inArray && i < len(b) && (b[i] == ',' || b[i] == ']'):
			inArray, i = b[i] == ',', jsondecode.SkipSpace(b, i+1)
		case inArray || i == end && i < len(b) && b[end-1] != '}' && b[end-1] != ']': // reject a missing separator, so that 007 is not read as three numbers
			return list, invalid(i)
		}
	}
	return list, nil
}

// setIDsFromField sets the ID of each message to its topic and the JSON value at a dotted path. If a message has no
// such value, it changes nothing and returns false.
func setIDsFromField(list []message.Message, path string) bool {
	ids := make([]string, len(list))
	for i, m := range list {
		value := m.Data
		for name := range strings.SplitSeq(path, ".") {
			var fields map[string]json.RawMessage
			_ = json.Unmarshal(value, &fields) // only an object has fields
			value = fields[name]
		}
		if json.Unmarshal(value, &ids[i]) != nil && json.Unmarshal(value, new(json.Number)) == nil {
			ids[i] = string(value)
		}
		if ids[i] == "" || len(ids[i]) > maxIDBytes {
			return false
		}
	}
	for i, id := range ids {
		list[i].ID = strconv.Quote(list[i].Topic) + " " + id
	}
	return true
}

// binaryCloudEventAttributes returns the context attributes of a CloudEvent in binary mode.
func binaryCloudEventAttributes(h http.Header) map[string]string {
	attributes := map[string]string{}
	for name, values := range h {
		if name, ok := strings.CutPrefix(strings.ToLower(name), "ce-"); ok {
			value := values[0]
			if n := len(value); n >= 2 && value[0] == '"' && value[n-1] == '"' {
				value = strings.NewReplacer(`\\`, `\`, `\`, "").Replace(value[1 : n-1]) // an HTTP quoted string
			}
			if unescaped, err := url.PathUnescape(value); err == nil {
				value = unescaped
			}
			attributes[name] = value
		}
	}
	if media := h.Get("Content-Type"); media != "" {
		attributes["datacontenttype"] = media
	}
	return attributes
}

// unwrapCloudEvent replaces the data of m, a CloudEvent in JSON, with the event's own data.
func unwrapCloudEvent(m *message.Message) *rejection {
	var fields map[string]json.RawMessage
	if json.Unmarshal(m.Data, &fields) != nil {
		return newRejection(http.StatusBadRequest, "a CloudEvent must be a JSON object")
	}
	attributes := map[string]string{}
	for name, value := range fields {
		if text := string(value); name != "data" && name != "data_base64" && text != "null" {
			_ = json.Unmarshal(value, &text) // a number or boolean keeps its JSON text
			attributes[name] = text
		}
	}
	var text string
	m.Data = fields["data"]
	if encoded, ok := fields["data_base64"]; ok && !jsondecode.IsNull(encoded) {
		if m.Data = nil; json.Unmarshal(encoded, &m.Data) != nil {
			return newRejection(http.StatusBadRequest, "data_base64 is not valid Base64")
		}
	} else if media := attributes["datacontenttype"]; media != "" && !strings.Contains(strings.ToLower(media), "json") && json.Unmarshal(m.Data, &text) == nil {
		m.Data = []byte(text)
	}
	return applyCloudEventContext(m, attributes)
}

// applyCloudEventContext sets the ID, time and attributes of m from the context attributes of a CloudEvent.
func applyCloudEventContext(m *message.Message, attributes map[string]string) *rejection {
	id, source := attributes["id"], attributes["source"]
	if id == "" || source == "" || len(id)+len(source) > 4*maxIDBytes {
		return newRejection(http.StatusBadRequest, "a CloudEvent needs an id and a source, of at most %d bytes together", 4*maxIDBytes)
	}
	if at, ok := attributes["time"]; ok {
		var err error
		if m.Time, err = time.Parse(time.RFC3339, strings.ToUpper(at)); err != nil {
			return newRejection(http.StatusBadRequest, "the time %.40q of the CloudEvent is not in RFC 3339 format", at)
		}
	}
	maps.Copy(attributes, m.Attributes)
	m.ID, m.Attributes = strconv.Quote(source)+" "+id, attributes
	return nil
}
