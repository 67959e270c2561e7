"""The settings of Celery for broker.py. run.py selects them unless CELERY_BROKER_URL is set."""

import os

_folders = dict.fromkeys(["data_folder_in", "data_folder_out", "control_folder"], os.environ["BROKER_DIR"])
broker_transport = "broker:Transport"
broker_transport_options = {**_folders, "polling_interval": 0.1}
