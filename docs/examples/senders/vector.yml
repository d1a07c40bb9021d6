sinks:
  ayder:
    type: http
    inputs: [my_source]
    uri: http://ayder:1109/broker/topics/logs/ingest
    auth: { strategy: bearer, token: TOKEN }
    encoding: { codec: json }
    batch: { max_bytes: 4000000 }
