package payload

// CutMessageIndexes exports cutMessageIndexes.
var CutMessageIndexes = cutMessageIndexes

// MessagesOf returns the names and message indexes of the messages in a .proto file.
func MessagesOf(schema string) (names []string, positions [][]int) {
	for _, m := range messagesOf(schema) {
		names, positions = append(names, m.name), append(positions, m.indexPath)
	}
	return names, positions
}
