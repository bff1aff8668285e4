"""The settings of django_shop.py. The instrumentation reads them before the app starts."""

import os

import pymysql

# Django's default driver needs a C compiler and MySQL's headers.
pymysql.install_as_MySQLdb()

ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "django_shop"
SECRET_KEY = "unused"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.mysql",
        "HOST": "127.0.0.1",
        "PORT": os.environ["DATABASE_PORT"],
        "USER": "root",
        "NAME": "shop",
    }
}
