"""A Django site that knows nothing of Ayder. Celery reads its URLs from the environment."""

import os
import sys

from celery import Celery, chord
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models
from django.http import JsonResponse
from django.urls import path

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db", "OPTIONS": {"timeout": 60}}
settings.configure(ROOT_URLCONF="blog", ALLOWED_HOSTS=["*"], DATABASES={"default": database})
application = get_wsgi_application()
app = Celery("blog")
# Only for the client of 0.7.0.
app.conf.broker_transport = os.environ.get("TRANSPORT")


class Post(models.Model):
    text = models.TextField()

    class Meta:
        app_label = "blog"


@app.task(name="write")
def write(text):
    return Post.objects.create(text=text).pk


@app.task(name="read")
def read(keys):
    return [Post.objects.get(pk=key).text for key in keys]


def page(_, text):
    return JsonResponse(read.run([write.delay(text).get(60)]), safe=False)


urlpatterns = [path("<text>", page)]
if "SENDS_AT_START" in os.environ:
    write.delay("start")

if __name__ == "__main__" and sys.argv[1] == "migrate":
    with connection.schema_editor() as editor:
        editor.create_model(Post)
elif __name__ == "__main__":
    # A chord with a member in each of these queues, and its body in the first.
    members = [write.s(queue).set(queue=queue) for queue in sys.argv[1:]]
    print(*chord(members)(read.s().set(queue=sys.argv[1])).get(60))
