"""Logs a warning and an error through python-logging-loki to the push URL in the first argument."""

import logging
import sys

import logging_loki

# The handler only prints a refused push.
logging_loki.LokiHandler.handleError = lambda handler, record: sys.exit(f"a push failed: {sys.exc_info()[1]}")
logger = logging.getLogger("shop")
logger.addHandler(logging_loki.LokiHandler(url=sys.argv[1], tags={"client": "python"}, version="1"))
logger.warning("stock is low: 3 €")
logger.error("payment failed", extra={"tags": {"order": "42"}})
