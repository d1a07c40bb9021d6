// Divides topics into slots by their ids. A cache of topics is told which slots have changed, so that topics which come and go
// all the time do not empty it.

/** With 2,000 changes a second, a slot stays valid for two seconds. */
export const TOPIC_SLOTS = 4096;

/** The slot of a topic. */
export const topicSlotOf = (topicId: number): number => topicId % TOPIC_SLOTS;
