route:
  receiver: ayder
  group_by: ["..."]
  group_wait: 1s
receivers:
  - name: ayder
    webhook_configs:
      - url: http://ayder:1109/broker/topics/alerts/ingest?items=alerts&key_field=fingerprint
        http_config:
          authorization: { credentials: TOKEN }
