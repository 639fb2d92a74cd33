package inbox

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/io/message"
)

// The data of a log entry is a sequence of messages. Each message starts with a byte of these flags, which indicate the
// fields that differ from those of the previous message. The differing fields come next, followed by the payload.
// Strings are prefixed with their length.
const (
	hasID = 1 << iota
	hasTopic
	hasKey
	hasTime
	hasAttributes
	knownFlags = hasAttributes<<1 - 1
)

// checksumPrefix returns the start of an entry's ID: "c" and eight hexadecimal digits that summarize the payloads of
// the message or batch. "m" and a message's ID follow, or "b", the entry's index in its batch, "/" and the batch's ID.
func checksumPrefix(messages []message.Message) string {
	sum := uint32(0)
	for i := range messages {
		sum = crc32.Update(sum+1, crc32.IEEETable, messages[i].Data) // the increment marks the boundaries
	}
	return fmt.Sprintf("c%08x", max(sum, 1))
}

// batchIDPrefix returns the start of the IDs of a batch's entries. It begins with "C" instead of "c" if a version
// without checksums may have divided the batch differently, because that version counted the attributes of every
// message. The entries that such a version stored for the batch then cannot stand in for these.
func batchIDPrefix(messages []message.Message) string {
	prefix, size, attributeSize := checksumPrefix(messages)+"b", 0, 0
	for i := range messages {
		size, attributeSize = size+messageBytes(&messages[i]), attributeSize+attributeBytes(&messages[i])
	}
	if len(messages) > 1 && attributeSize > 0 && size+attributeSize > targetEntryBytes/2 { // the first attempt may have had more attributes
		return "C" + prefix[1:]
	}
	return prefix
}

// messageBytes and attributeBytes estimate the encoded size of a message without its attributes, and of its attributes.
func messageBytes(m *message.Message) int {
	return len(m.ID) + len(m.Topic) + len(m.Key) + len(m.Data) + 24
}

func attributeBytes(m *message.Message) (size int) {
	for k, v := range m.Attributes {
		size += len(k) + len(v) + 4
	}
	return size
}

// splitEntryID separates the checksum from an entry's ID. The checksum is 0 if an earlier version wrote the entry.
func splitEntryID(stored string) (id string, checksum uint32) {
	if len(stored) <= 9 || stored[0] != 'c' && stored[0] != 'C' {
		return stored, 0
	}
	sum, _ := strconv.ParseUint(stored[1:9], 16, 32)
	return stored[9:], uint32(sum)
}

func encodeMessages(messages []message.Message) []byte {
	size := 64
	for i := range messages {
		size += len(messages[i].Data) + 4
	}
	b, last := make([]byte, 0, size), &message.Message{}
	for i := range messages {
		m, flags := &messages[i], len(b)
		b = append(b, 0)
		for bit, s := range [...][2]string{{m.ID, last.ID}, {m.Topic, last.Topic}, {m.Key, last.Key}} {
			if s[0] != s[1] {
				b[flags] |= 1 << bit
				b = appendString(b, s[0])
			}
		}
		if !m.Time.Equal(last.Time) {
			b[flags] |= hasTime
			b = binary.AppendVarint(b, m.Time.UnixMicro())
		}
		if !maps.Equal(m.Attributes, last.Attributes) {
			b[flags] |= hasAttributes
			b = binary.AppendUvarint(b, uint64(len(m.Attributes)))
			for k, v := range m.Attributes {
				b = appendString(appendString(b, k), v)
			}
		}
		b, last = appendString(b, m.Data), m
	}
	return b
}

func appendString[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// A messageDecoder decodes the messages of one entry of the inbox's log.
type messageDecoder struct {
	rest    []byte
	current message.Message
	corrupt bool
}

// next decodes the next message into u.current. The message's Time is zero if none was stored.
func (u *messageDecoder) next() error {
	m, flags := &u.current, u.rest[0]
	u.rest = u.rest[1:]
	for bit, s := range [...]*string{&m.ID, &m.Topic, &m.Key} {
		if flags&(1<<bit) != 0 {
			*s = string(u.bytes())
		}
	}
	if flags&hasTime != 0 {
		zigzag := u.uvarint()
		m.Time = time.UnixMicro(int64(zigzag>>1) ^ -int64(zigzag&1)).UTC()
	}
	if flags&hasAttributes != 0 {
		m.Attributes = nil
		for n := u.uvarint(); n > 0 && !u.corrupt; n-- {
			if m.Attributes == nil {
				m.Attributes = map[string]string{}
			}
			k := string(u.bytes())
			m.Attributes[k] = string(u.bytes())
		}
	}
	if m.Data = u.bytes(); u.corrupt || flags > knownFlags {
		return msglog.ErrCorrupt
	}
	return nil
}

func (u *messageDecoder) uvarint() uint64 {
	n, size := binary.Uvarint(u.rest)
	if size <= 0 {
		u.corrupt = true
		return 0
	}
	u.rest = u.rest[size:]
	return n
}

func (u *messageDecoder) bytes() []byte {
	n := u.uvarint()
	if n > uint64(len(u.rest)) {
		u.corrupt = true
		return nil
	}
	b := u.rest[:n:n]
	u.rest = u.rest[n:]
	return b
}
